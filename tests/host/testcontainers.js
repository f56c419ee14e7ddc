// Uses Testcontainers as a project's tests would. Run by test_tools_testcontainers.py, with an image as its argument.
const assert = require("assert");
const { GenericContainer, Network, Wait } = require("testcontainers");

async function text(stream) {
  const pieces = [];
  for await (const piece of stream) pieces.push(Buffer.from(piece));
  return Buffer.concat(pieces).toString();
}

async function main(image) {
  const network = await new Network().start();
  const web = await new GenericContainer(image)
    .withCommand(["httpd", "-f", "-h", "/site"])
    .withCopyContentToContainer([{ content: "before", target: "/site/index.html" }])
    .withExposedPorts(80)
    .withNetwork(network)
    .withNetworkAliases("web")
    .withHealthCheck({ test: ["CMD", "wget", "-qO-", "127.0.0.1"], interval: 200, retries: 100 })
    .withWaitStrategy(Wait.forAll([Wait.forListeningPorts(), Wait.forHttp("/", 80), Wait.forHealthCheck()]))
    .start();
  const page = async () => (await fetch(`http://${web.getHost()}:${web.getMappedPort(80)}/`)).text();
  assert.equal(await page(), "before");

  await web.copyContentToContainer([{ content: "after", target: "/site/index.html" }]);
  assert.match(await text(await web.copyArchiveFromContainer("/site/index.html")), /after/);
  await web.restart({ timeout: 0 });
  assert.equal(await page(), "after");

  const client = await new GenericContainer(image)
    .withCommand(["sh", "-c", "echo ready; exec sleep 1000"])
    .withWaitStrategy(Wait.forLogMessage("ready"))
    .withNetwork(network)
    .withIpcMode("host")
    .withTmpFs({ "/scratch": "rw,size=1m" })
    .withUlimits({ nofile: { soft: 1000, hard: 1000 } })
    .withResourcesQuota({ memory: 0.1, cpu: 1 })
    .start();
  assert.equal((await client.exec(["wget", "-qO-", "web"])).output, "after");
  assert.equal((await client.exec(["sh", "-c", "exit 3"])).exitCode, 3);
  await new GenericContainer(image).withCommand(["true"]).withWaitStrategy(Wait.forOneShotStartup()).start()
    .then((finished) => finished.stop());

  await client.stop();
  await web.stop();
  await network.stop();
  console.log(`reached through ${web.getHost()}`);
}

main(process.argv[2]).then(() => process.exit(0), (error) => {
  console.error(error);
  process.exit(1);
});
