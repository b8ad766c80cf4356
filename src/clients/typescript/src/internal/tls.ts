// Creates the transport for a client's TLS settings, and reloads renewed files. It must not know what is sent.

import { Invalid } from '../errors.js';
import type { Settings, TlsSettings } from '../options.js';
import { decodeTextFile, describeError, isObject, toBytes } from './encoding.js';
import { type Incoming, type Outgoing, platform, type Tls, type Transport } from './platform.js';
import { readFile } from './settings.js';
import { now } from './time.js';

const CHECK_INTERVAL_MS = 1000;

function readPem(setting: string, path: string): string {
  if (path.includes('-----BEGIN'))
    throw new Invalid(`\`${setting}\` must be the path of a file, not its contents: use \`tls\` for those`);
  const text = readFile(`\`${setting}\``, path);
  if (!text.includes('-----BEGIN')) throw new Invalid(`\`${setting}\`: ${path} is not a PEM file`);
  return text;
}

function readFiles({ ca, certificate, key }: Settings): Tls {
  if ((certificate === undefined) !== (key === undefined)) throw new Invalid('set both `certificate` and `key`');
  return {
    ...(ca !== undefined && { ca: readPem('ca', ca) }),
    ...(certificate !== undefined && { cert: readPem('certificate', certificate) }),
    ...(key !== undefined && { key: readPem('key', key) }),
  };
}

function parseTls(settings: TlsSettings): Tls {
  const names = ['ca', 'cert', 'key'] as const;
  const given: unknown = settings;
  if (!isObject(given) || !Object.keys(given).every((field) => names.some((name) => name === field))) {
    throw new Invalid('`tls` must be an object with only `ca`, `cert` and `key`');
  }
  const tls: Tls = {};
  for (const name of names) {
    if (settings[name] === undefined) continue;
    if (!platform.hasFiles) throw new Invalid('this runtime handles certificates itself: remove `tls`');
    const text = (tls[name] = decodeTextFile(toBytes(`tls.${name}`, settings[name])));
    if (!text.includes('-----BEGIN')) throw new Invalid(`\`tls.${name}\` must be PEM data, not a path`);
  }
  if (!tls.cert !== !tls.key) throw new Invalid('set both `tls.cert` and `tls.key`');
  return tls;
}

function openTransport(tls: Tls): Transport {
  try {
    return platform.createTransport(tls);
  } catch (cause) {
    throw new Invalid(`cannot use the certificates and the key: ${describeError(cause)}`, { cause });
  }
}

class ReloadingTransport implements Transport {
  #tls: Tls;
  #current: Transport;
  /** These stay open, because closing a registration's stream would remove the instance. */
  readonly #replaced: Transport[] = [];
  #checkedAt = now();
  #lastFailure: string | undefined;

  constructor(
    private readonly files: Settings,
    private readonly report: (message: string) => void,
  ) {
    this.#tls = readFiles(files);
    this.#current = openTransport(this.#tls);
  }

  send(request: Outgoing): Promise<Incoming> {
    if (now() >= this.#checkedAt + CHECK_INTERVAL_MS) this.#reload();
    return this.#current.send(request);
  }

  close(): void {
    for (const transport of [...this.#replaced, this.#current]) transport.close();
  }

  #reload(): void {
    this.#checkedAt = now();
    try {
      const tls = readFiles(this.files);
      if (JSON.stringify(tls) !== JSON.stringify(this.#tls)) {
        const renewed = openTransport(tls);
        this.#replaced.push(this.#current);
        [this.#tls, this.#current] = [tls, renewed];
        this.report(`reloaded the TLS files ${Object.values(this.files).filter(Boolean).join(', ')}`);
      }
      this.#lastFailure = undefined;
    } catch (error) {
      // A renewal may have replaced the certificate but not yet its key.
      const failure = describeError(error);
      if (failure !== this.#lastFailure) this.report(`keeping the previous TLS files: ${failure}`);
      this.#lastFailure = failure;
    }
  }
}

export function createTransport({ ca, certificate, key, tls }: Settings, report: (message: string) => void): Transport {
  if ((ca ?? certificate ?? key) === undefined) return openTransport(parseTls(tls ?? {}));
  if (tls) throw new Invalid('set either `tls`, or the files `ca`, `certificate` and `key`');
  return new ReloadingTransport({ ca, certificate, key }, report);
}
