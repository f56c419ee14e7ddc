// A certified OpenID provider for test_sso_browser.py. Its argument is a JSON file with the settings.
import { readFileSync } from "node:fs";
import { createServer } from "node:https";

const { module, address, cert, key, client, groups } = JSON.parse(readFileSync(process.argv[2]));
const { default: Provider } = await import(module);
const server = createServer({ cert: readFileSync(cert), key: readFileSync(key) }).listen(0, address, () => {
  const issuer = `https://${address}:${server.address().port}`;
  // By default, it puts all claims but the subject only into userinfo.
  server.on("request", new Provider(issuer, {
    clients: [client],
    pkce: { required: () => true },
    claims: { email: ["email", "email_verified"], profile: ["name"], groups: ["groups"] },
    findAccount: (_, sub) => ({
      accountId: sub,
      claims: () => ({ sub, email: `${sub}@example.com`, email_verified: true, groups: groups[sub] }),
    }),
  }).callback());
  console.log(issuer);
});
