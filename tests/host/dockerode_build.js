// Builds the directory argv[2] with dockerode, and prints the messages of the build as JSON.
const Docker = require("dockerode");

async function main() {
  const docker = new Docker();
  const [context, version] = process.argv.slice(2);
  const stream = await docker.buildImage(
    { context, src: ["Dockerfile", "file"] },
    { t: "from-node", buildargs: { WORD: "node" }, labels: { by: "dockerode" }, version },
  );
  docker.modem.followProgress(stream, (error, messages) => {
    console.log(JSON.stringify(messages));
    process.exit(error ? 1 : 0);
  });
}

main();
