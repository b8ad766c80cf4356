// A proxy in front of one member. It can break connections, and serve the console from this folder instead of the binary.
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { createServer, request } from "node:http";
import { extname } from "node:path";
import { gzipSync } from "node:zlib";

const TYPES = { ".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml", ".html": "text/html" };

export async function startProxy(memberPort, { port = 0, fromDisk = false } = {}) {
  let mode = "pass";
  // The member's own policy, so that the files on disk run under the same rules.
  const policy = fromDisk && (await fetch(`http://127.0.0.1:${memberPort}/ui/`)).headers.get("content-security-policy");
  const server = createServer((incoming, outgoing) => {
    const { pathname } = new URL(incoming.url, "http://localhost");
    if (mode === "cut") return incoming.socket.destroy();
    if (mode === "stall") return;
    if (fromDisk && pathname.startsWith("/ui/")) return serveFile(pathname.slice(4) || "index.html", outgoing, policy);
    const { method, url: path, headers } = incoming;
    const upstream = request({ host: "127.0.0.1", port: memberPort, method, path, headers }, (answer) => {
      outgoing.writeHead(answer.statusCode, answer.headers).flushHeaders();
      answer.on("data", (chunk) => mode === "stall" || outgoing.write(chunk));
      answer.on("end", () => outgoing.end()).on("error", () => outgoing.destroy());
    });
    upstream.on("error", () => outgoing.destroy());
    outgoing.on("close", () => outgoing.writableEnded || upstream.destroy());
    incoming.pipe(upstream);
  });
  await once(server.listen(port, "127.0.0.1"), "listening");
  const switchTo = (next) => {
    mode = next;
    if (next !== "stall") server.closeAllConnections();
  };
  return {
    origin: `http://localhost:${server.address().port}`,
    /** Breaks all connections, and every new one. */
    cut: () => switchTo("cut"),
    /** Keeps connections open, but lets nothing through. */
    stall: () => switchTo("stall"),
    heal: () => switchTo("pass"),
    close: () => server.close().closeAllConnections(),
  };
}

async function serveFile(name, outgoing, policy) {
  const content = await readFile(new URL(`../../${name}`, import.meta.url)).catch(() => null);
  if (!content) return outgoing.writeHead(404).end();
  const headers = { "content-type": `${TYPES[extname(name)]}; charset=utf-8`, "content-encoding": "gzip", "content-security-policy": policy };
  outgoing.writeHead(200, headers).end(gzipSync(content));
}
