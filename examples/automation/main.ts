// Takes a service through its whole life with a client that was generated from Shoal's OpenAPI file.
import { Api, type HttpResponse, type ServiceSpec } from "./Api.js";

declare const process: { argv: string[]; env: Record<string, string | undefined> };

const [baseUrl, stack, image] = process.argv.slice(2);
const name = `${stack}_greeter`;
const { services, tasks } = new Api({
  baseUrl,
  baseApiParams: { headers: { Authorization: `Bearer ${process.env.SHOAL_TOKEN}` } },
});

async function until(what: string, condition: () => Promise<boolean>) {
  for (const deadline = Date.now() + 120_000; !(await condition()); ) {
    if (Date.now() > deadline) throw new Error(`timed out waiting for ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
}

/** Changes the specification, and returns the version that it had. A 409 means that the service has changed since. */
async function update(change: (spec: ServiceSpec) => void) {
  for (;;) {
    const { Spec, Version } = (await services.serviceInspect(name)).data;
    change(Spec);
    try {
      await services.serviceUpdate(name, { version: Version.Index }, Spec);
      return Version.Index;
    } catch (error) {
      if (!(error as HttpResponse<unknown, { message?: string }>).error?.message?.includes("out of sequence")) throw error;
    }
  }
}

/** Waits for the managers' verdict on the deployment that began after this version. */
async function verdict(after: number) {
  let result = "";
  await until("the verdict", async () => {
    const { Deployment: d } = (await services.serviceInspect(name)).data;
    if (d && d.Version > after && (d.State === "succeeded" || d.RolledBack)) {
      result = d.RolledBack ? `${d.State} (${d.Reason}), rolled back` : d.State;
    }
    return result !== "";
  });
  return result;
}

async function running() {
  const filters = JSON.stringify({ service: [name], "desired-state": ["running"] });
  return (await tasks.taskList({ filters })).data.filter((task) => task.Status.State === "running");
}

/** Returns the text of Docker's stream format, in which each frame has a header of 8 bytes. */
async function text(response: Response) {
  const bytes = await response.arrayBuffer();
  let all = "";
  for (let at = 0; at < bytes.byteLength; ) {
    const length = new DataView(bytes).getUint32(at + 4);
    all += new TextDecoder().decode(bytes.slice(at + 8, at + 8 + length));
    at += 8 + length;
  }
  return all;
}

await services.serviceCreate({
  Name: name,
  Labels: { "com.docker.stack.namespace": stack },
  TaskTemplate: {
    ContainerSpec: {
      Image: image,
      Command: ["sh", "-c", 'trap exit TERM; echo "$GREETING"; sleep 86400 & wait'],
      Env: ["GREETING=hello"],
    },
  },
  UpdateConfig: { Parallelism: 1, FailureAction: "rollback", Monitor: 1e9 },
});
console.log("create:", await verdict(0));

await update((spec) => (spec.Mode = { Replicated: { Replicas: 2 } }));
await until("two tasks", async () => (await running()).length === 2);
console.log("scale: slots", (await running()).map((task) => task.Slot).sort().join(" and "));

console.log("update:", await verdict(await update((spec) => (spec.TaskTemplate!.ContainerSpec!.Env = ["GREETING=hi"]))));
let log = "";
await until("a log line", async () => {
  log = await text(await tasks.taskLogs((await running())[0].ID, { stdout: true }));
  return log !== "";
});
console.log("log:", log.trim());

console.log("bad update:", await verdict(await update((spec) => (spec.TaskTemplate!.ContainerSpec!.Command = ["/missing"]))));
await until("two tasks", async () => (await running()).length === 2);

await services.serviceDelete(name);
const left = (await services.serviceList({ filters: JSON.stringify({ name: [name] }) })).data;
console.log("remove:", left.length, "services left");
