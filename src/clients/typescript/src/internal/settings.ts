// Checks the settings of a client, and reads them from the environment. Errors never show a secret.
//
// Invariant: credentials leave the host unencrypted only if the endpoint was written with `http://`.

import { Invalid } from '../errors.js';
import type { Settings } from '../options.js';
import { checkCallback } from './callbacks.js';
import { describeError, toBase64, toBytes } from './encoding.js';
import { checkOptions } from './known-options.js';
import { platform } from './platform.js';
import { parseDuration } from './time.js';

/** The cluster remembers an `Idempotency-Key` for ten minutes, so a write must not be repeated for that long. */
const TIMEOUT_MAX_MS = 300_000;
/**
 * The hosts that connections reach without leaving this machine, as `URL` spells them: loopback and unspecified
 * addresses, and `localhost`. Other names may resolve differently at any time.
 */
const LOCAL_HOST = /^(localhost|127(\.\d+){3}|0\.0\.0\.0|\[::(1|ffff:(7f[\da-f]{2}:[\da-f]+|0:0))?\])$/;

/** An empty setting would select another namespace or identity, or turn TLS off. */
export function checkSettings(settings: Settings): void {
  checkOptions('Tenure', settings);
  if (settings.tls) checkOptions('tls', settings.tls);
  for (const name of ['namespace', 'user', 'token', 'ca', 'certificate', 'key'] as const) {
    if (settings[name] === '') throw new Invalid(`\`${name}\` is empty: give it a value, or leave it out`);
  }
}

export function parseTimeout({ timeout = '10s' }: Settings): number {
  const ms = parseDuration('timeout', timeout);
  if (ms === 0 || ms > TIMEOUT_MAX_MS) throw new Invalid('`timeout` must be more than zero, and at most 5 minutes');
  return ms;
}

export function parseEndpoints(endpoints: string | readonly string[], settings: Settings): string[] {
  const texts = [endpoints]
    .flat()
    .join(',')
    .split(',')
    .map((text) => text.trim())
    .filter(Boolean);
  if (texts.length === 0) throw new Invalid('`endpoints` is empty: name a member, or use Tenure.fromEnv()');
  // This comes first, because a comma in a password splits it into parts that the next error would show.
  if (texts.some((text) => text.includes('@'))) {
    throw new Invalid('an endpoint cannot name a user: use `user` or TENURE_USER');
  }
  const defaultScheme = (settings.tls ?? settings.ca ?? settings.certificate) === undefined ? 'http' : 'https';
  const hasCredentials = (settings.token ?? settings.user) !== undefined;
  return texts.map((text) => {
    const { scheme, host, port } = splitEndpoint(text);
    const address = `${host}:${port}`;
    if (hasCredentials && !scheme && defaultScheme === 'http' && !LOCAL_HOST.test(host)) {
      throw new Invalid(
        `refusing to send credentials to ${address} unencrypted: to use TLS, write https://${address} or set ` +
          `\`ca\` (TENURE_CA); to send them in plain text, write http://${address}`,
      );
    }
    return `${scheme ?? defaultScheme}://${address}`;
  });
}

function splitEndpoint(text: string): { scheme: string | undefined; host: string; port: string } {
  const [, scheme, host = '', port = '2379'] =
    /^(?:(https?):\/\/)?(\[[\da-f:.]+\]|[^\s:/?#[\]\\]+)(?::(\d+)?)?\/*$/i.exec(text) ?? [];
  try {
    const { hostname } = new URL(`http://${host}:${port}`);
    if (Number(port) > 0) return { scheme: scheme?.toLowerCase(), host: hostname, port };
  } catch {
    // Reported below.
  }
  throw new Invalid(`endpoint ${JSON.stringify(text)}: expected HOST, HOST:PORT or http[s]://HOST[:PORT]`);
}

function formatBearer(token: unknown): string {
  if (typeof token === 'string' && /^[!-~]+$/.test(token)) return `Bearer ${token}`;
  throw new Invalid('`token` must consist of visible ASCII characters');
}

/** The value of the `Authorization` header, or a function that supplies it for each request. */
export type Authorization = string | (() => Promise<string>) | undefined;

export function parseAuthorization({ user, password, token }: Settings): Authorization {
  if (token !== undefined) {
    if (user !== undefined) throw new Invalid('set only one of `token` and `user`');
    if (typeof token !== 'function') return formatBearer(token);
    checkCallback('token', token);
    return async () => {
      const supplied: unknown = await token();
      return formatBearer(typeof supplied === 'string' ? supplied.trim() : supplied);
    };
  }
  if (user === undefined && password === undefined) return undefined;
  if (user === undefined || password === undefined) throw new Invalid('set both `user` and `password`');
  if (!/^[^:]+$/.test(user)) throw new Invalid('`user` must not be empty or have a colon');
  return `Basic ${toBase64(toBytes('password', `${user}:${password}`))}`;
}

export function readFile(setting: string, path: string): string {
  try {
    return platform.readFile(path);
  } catch (cause) {
    throw new Invalid(`cannot read the file in ${setting}: ${describeError(cause)}`, { cause });
  }
}

export function readVariable(name: string): string | undefined {
  const value = platform.variable(`TENURE_${name}`);
  if (value === '') throw new Invalid(`TENURE_${name} is set but empty: give it a value, or unset it`);
  return value;
}

/** Returns the fences of the enclosing locks in `scope` (NAMESPACE@ENDPOINTS), and those that were set by hand. */
export function readInheritedFences(scope: string): string[] {
  const fences = readVariable('FENCE');
  if (!fences) return [];
  const entries = platform.variable('TENURE_FENCE_SCOPES')?.split(' ') ?? [];
  const byHand = fences
    .split(',')
    .map((fence) => fence.trim())
    .filter((fence) => fence && !entries.some((entry) => entry.startsWith(`${fence}@`)));
  const inScope = entries
    .map((entry) => entry.replace(/@.*/, ''))
    .filter((fence) => entries.includes(`${fence}@${scope}`));
  return [...new Set([...byHand, ...inScope])];
}

/** Reads the credentials of these settings again. It is no setting, because only the environment names such files. */
export const credentialFiles = new WeakMap<Settings, () => Settings | undefined>();

function readCredentials(): { first: Settings; readAgain?: () => Settings | undefined } {
  const [token, user, passwordFile] = ['TOKEN', 'USER', 'PASSWORD_FILE'].map(readVariable);
  const followFile = (variable: string, path: string, parse: (text: string) => Settings) => {
    const [first, file] = [parse(readFile(variable, path)), platform.findRegularFile(path)];
    if (!file) return { first };
    const readAgain = () => {
      const text = readFile(variable, file);
      // The file is empty for a moment while it is written.
      return text.trim() ? parse(text) : undefined;
    };
    return { first, readAgain };
  };
  if (!user && !passwordFile) {
    const tokenFile = token ? undefined : readVariable('TOKEN_FILE');
    if (!tokenFile) return { first: { token } };
    return followFile('TENURE_TOKEN_FILE', tokenFile, (text) => ({ token: text.trim() }));
  }
  const colon = user?.indexOf(':') ?? -1;
  if (!token && user && colon >= 0 && !passwordFile) {
    return { first: { user: user.slice(0, colon), password: user.slice(colon + 1) } };
  }
  if (!token && user && colon < 0 && passwordFile) {
    // Spaces at the end of the password's own line are kept.
    const parse = (text: string) => ({ user, password: text.replace(/[\r\n]\s*$/, '') });
    return followFile('TENURE_PASSWORD_FILE', passwordFile, parse);
  }
  throw new Invalid(
    'set only one of: TENURE_TOKEN; TENURE_USER=NAME:PASSWORD; TENURE_USER=NAME with TENURE_PASSWORD_FILE',
  );
}

export function addEnvironment(settings: Settings): Settings {
  const credentials = (settings.token ?? settings.user) === undefined ? readCredentials() : undefined;
  const completed = {
    ...settings,
    ...credentials?.first,
    namespace: settings.namespace ?? readVariable('NAMESPACE'),
    ...(!settings.tls && {
      ca: settings.ca ?? readVariable('CA'),
      certificate: settings.certificate ?? readVariable('CERT'),
      key: settings.key ?? readVariable('KEY_FILE'),
    }),
  };
  if (credentials?.readAgain) credentialFiles.set(completed, credentials.readAgain);
  return completed;
}
