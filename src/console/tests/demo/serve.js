// Serves the console from this folder over a cluster with invented data, until Ctrl-C: `npm run demo`.
import { startProxy } from "../support/proxy.js";
import { startDemo } from "./data.js";

const cluster = await startDemo();
const proxy = await startProxy(cluster.members[0].port, { port: Number(process.env.PORT ?? 0), fromDisk: true });
console.log(`Open ${proxy.origin}/ui/ and log in as root with the password rootpw.`);
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => cluster.stop().then(() => process.exit()));
