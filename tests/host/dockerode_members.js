// Creates and updates objects with dockerode, and prints the responses' warnings as a JSON list.
const Docker = require("dockerode");

async function main(image) {
  const docker = new Docker();
  const warnings = [];
  const dial = docker.modem.dial.bind(docker.modem);
  docker.modem.dial = (options, done) => dial(options, (error, data) => {
    if (options.method === "POST") warnings.push(data?.Warnings ?? data?.Warning ?? "");
    done(error, data);
  });

  const container = await docker.createContainer({
    name: "node", platform: "linux", Image: image, Cmd: ["true"], HostConfig: {Memory: 1 << 26},
    abortSignal: new AbortController().signal,
  });
  await container.update({CpuShares: 512});
  await docker.createNetwork({Name: "node", CheckDuplicate: true});
  const spec = {Name: "node", TaskTemplate: {ContainerSpec: {Image: image}}, Mode: {Replicated: {Replicas: 0}}};
  const service = await docker.createService({...spec, authconfig: {username: "u", password: "p"}});
  await service.update({...spec, version: (await service.inspect()).Version.Index, Labels: {a: "b"}});
  console.log(JSON.stringify(warnings));
}

main(process.argv[2]);
