// The entry point for Deno, whose `fetch` takes certificates through an HTTP client.

import { describeError } from './internal/encoding.js';
import { host } from './internal/operating-system.js';
import { NotSent, platform, sendByFetch, type Tls, type Transport } from './internal/platform.js';

export * from './index.js';

declare const Deno: { createHttpClient(options: object): { close(): void } };

function createTransport({ ca, ...identity }: Tls): Transport {
  // HTTP/1.1, because a member removes a registration when the connection of its stream closes.
  const client = Deno.createHttpClient({ caCerts: ca ? [ca] : [], ...identity, http2: false });
  return {
    async send(request) {
      try {
        return await sendByFetch(request, { client });
      } catch (error) {
        // Only the message tells that nothing was sent. If its wording changes, the outcome counts as unknown.
        const { cause } = error as Error;
        const message = describeError(cause ?? error);
        throw message.includes('client error (Connect)') ? new NotSent(message) : error;
      }
    },
    close: () => client.close(),
  };
}

Object.assign(platform, host, { createTransport });
