// The entry point for Node. It uses `node:http`, because Node's `fetch` takes no certificates, cannot close its
// connections, and does not say whether a failed request was sent.

import * as http from 'node:http';
import * as https from 'node:https';
import type { Socket } from 'node:net';
import { createSecureContext } from 'node:tls';
import { describeError } from './internal/encoding.js';
import { Host } from './internal/names.js';
import { host } from './internal/operating-system.js';
import { type Incoming, NotSent, type Outgoing, platform, type Tls, type Transport } from './internal/platform.js';
import { ignore, now, onAbort, schedule } from './internal/time.js';

export * from './index.js';

const CONNECT_TIMEOUT_MS = 2000;
/** Shorter than the idle timeouts of members and of the usual proxies. */
const IDLE_TIMEOUT_MS = 30_000;

function formatLocalAddress({ localAddress = '', localPort = 0 }: Socket): string {
  const ip = localAddress.replace(/^::ffff:|%.*/g, '');
  return `${ip.includes(':') ? `[${ip}]` : ip}:${localPort}`;
}

function send(agent: http.Agent, isTls: boolean, outgoing: Outgoing): Promise<Incoming> {
  const { endpoint, target: path, method, headers, body, signal } = outgoing;
  if (outgoing.needsNewConnection) for (const socket of Object.values(agent.freeSockets).flat()) socket?.destroy();
  return new Promise((resolve, reject) => {
    const request = (isTls ? https : http).request(endpoint, { path, method, headers, agent });
    const cancelTimer = schedule(now() + CONNECT_TIMEOUT_MS, () => request.destroy(new Error('connecting timed out')));
    let isConnected = false;
    const markConnected = () => {
      isConnected = true;
      cancelTimer();
    };
    const stopListening = onAbort(signal, () => request.destroy());
    request.on('socket', (socket) => {
      if (isTls ? request.reusedSocket : !socket.connecting) markConnected();
      else socket.once(isTls ? 'secureConnect' : 'connect', markConnected);
    });
    request.on('error', (error: Error & { code?: string }) => {
      cancelTimer();
      // With TLS 1.3, a member refuses a client certificate only after the client has finished the handshake.
      const isRejected = /ALERT_(.*CERTIFICATE|UNKNOWN_CA)/.test(error.code ?? '');
      reject(isConnected && !isRejected ? error : new NotSent(describeError(error).trim()));
    });
    request.on('response', (response) => {
      const { socket } = response;
      if (response.statusCode === 503) request.shouldKeepAlive = false;
      // The next `read` reports the error.
      response.on('error', ignore).on('end', stopListening);
      const chunks: AsyncIterator<Uint8Array, undefined> = response[Symbol.asyncIterator]();
      resolve({
        status: response.statusCode ?? 0,
        header: (name) => response.headers[name]?.toString(),
        localAddress: () => formatLocalAddress(socket),
        async read() {
          const { value } = await chunks.next();
          // Node returns one piece at a time. With all that has arrived, a live value sees how far behind it is.
          const rest = value && (response.read(response.readableLength) as Uint8Array | null);
          return value && rest ? Buffer.concat([value, rest]) : value;
        },
      });
    });
    request.end(body);
  });
}

function createTransport(tls: Tls): Transport {
  const trust = tls.ca || tls.cert ? { secureContext: createSecureContext(tls) } : {};
  const agents = new Map<string, http.Agent>();
  return {
    async send(request) {
      const { endpoint, addressIndex } = request;
      const [name, route, isTls] = [
        Host.fromEndpoint(endpoint),
        `${endpoint} ${addressIndex}`,
        endpoint.startsWith('https:'),
      ];
      await name.waitUntilKnown(request.signal);
      const options = { keepAlive: true, timeout: IDLE_TIMEOUT_MS, lookup: name.resolver(addressIndex) };
      const agent = agents.get(route) ?? (isTls ? new https.Agent({ ...options, ...trust }) : new http.Agent(options));
      agents.set(route, agent);
      return send(agent, isTls, request);
    },
    close: () => agents.forEach((agent) => agent.destroy()),
  };
}

Object.assign(platform, host, {
  createTransport,
  countAddresses: (endpoint: string) => Host.fromEndpoint(endpoint).countAddresses(),
});
