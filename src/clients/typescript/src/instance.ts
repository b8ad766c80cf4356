// A service instance, which is stored as the key `services/NAME/INSTANCE` with a JSON value.
//
// Invariant: names and addresses are plain words, whoever wrote them, so they are safe in configuration files.

import { Invalid } from './errors.js';
import type { Cluster } from './internal/cluster.js';
import { isObject, parseJson } from './internal/encoding.js';
import { checkEmpty, type Source } from './live.js';

export const INSTANCE_BYTES_MAX = 64 << 10;

const NAME = /^(?!\.\.?$)[\w.:-]{1,200}$/;
const PLAIN_WORD = /^[\p{Alphabetic}\p{N}\-._~:/?[\]@+,=%&]+$/u;
const ADDRESS = /^(?:([^/]*):\/\/)?(\[[\da-fA-F:.]+\]|[\p{Alphabetic}\p{N}._-]+)(?::(\d+))?(?:[/?].*)?$/u;
// Resolvers accept 0.0.0.0 with fewer parts too, and in octal and hexadecimal.
const IPV4_WILDCARD = /^0x?0*(\.0x?0*){0,3}\.?$/i;
// Every spelling of [::] and [::ffff:0.0.0.0].
const IPV6_WILDCARD = /^\[([0:.]+|[0:]+:ffff:(0+:0+|0\.0\.0\.0)|(0+:){5}ffff:[0:]+)\]$/i;

/** A registered instance of a service. */
export interface Instance {
  /** The name of the service: `web` for `web/1`. */
  readonly name: string;
  /** The name of the instance: `1` for `web/1`. */
  readonly instance: string;
  /** The address as it was registered, such as `http://10.0.0.7:8080`. Other clients may register without one. */
  readonly address?: string;
  /** The host of the address. An IPv6 address includes its brackets. */
  readonly host?: string;
  /** The port of the address. */
  readonly port?: number;
  /** The host that it was registered on. */
  readonly node?: string;
  /** The metadata that it was registered with. */
  readonly meta: Readonly<Record<string, unknown>>;
}

/** @internal */
export function parseAddress(address: unknown): { address: string; host: string; port: number } {
  if (typeof address === 'string' && PLAIN_WORD.test(address)) {
    const [, scheme, host, digits] = ADDRESS.exec(address) ?? [];
    const port = Number(digits ?? (scheme === 'http' ? 80 : scheme === 'https' ? 443 : 0));
    if (host && (IPV4_WILDCARD.test(host) || IPV6_WILDCARD.test(host))) {
      throw new Invalid(
        `\`address\`: ${host} is a wildcard, which other hosts cannot connect to: ` +
          "use the IP address or name of the instance's host",
      );
    }
    if (host && port > 0 && port < 65536) return { address, host, port };
  }
  throw new Invalid('`address` must be [SCHEME://]HOST:PORT[/PATH], without blanks, quotes and the like');
}

/** @internal */
export function instanceKey(name: string): string {
  const parts = name.split('/');
  if (parts.length === 2 && parts.every((part) => NAME.test(part))) return `services/${name}`;
  throw new Invalid(
    `instance ${JSON.stringify(name)}: expected NAME/INSTANCE, such as web/1, each of letters, digits and -._:`,
  );
}

/** The gRPC resolver of etcd's Go client has its own field, which may also name a Unix socket. */
function parseResolverAddress(address: unknown): ReturnType<typeof parseAddress> | undefined {
  try {
    return parseAddress(address);
  } catch {
    return undefined;
  }
}

/**
 * Other programs may write these keys too, so a bare address is also accepted.
 * @internal
 */
export function decodeInstance(name: string, instance: string, text: string): Instance {
  instanceKey(`${name}/${instance}`);
  const json = parseJson(text);
  const { address, Addr, node, meta }: Record<string, unknown> = isObject(json) ? json : { address: text.trim() };
  return {
    name,
    instance,
    ...(address !== undefined && address !== null ? parseAddress(address) : parseResolverAddress(Addr)),
    ...(typeof node === 'string' && PLAIN_WORD.test(node) && { node }),
    meta: isObject(meta) ? meta : {},
  };
}

/** @internal */
export function servicesSource(cluster: Cluster, service: string): Source<readonly Instance[]> {
  const name = service.replace(/\/$/, '');
  if (!NAME.test(name))
    throw new Invalid(`service ${JSON.stringify(service)}: expected letters, digits and -._:, such as web`);
  const prefix = `services/${name}/`;
  let known = new Map<string, { text: string; instance: Instance | undefined }>();
  let list: readonly Instance[] = [];
  const decode = (key: string, text: string) => {
    try {
      return { text, instance: decodeInstance(name, key, text) };
    } catch (error) {
      // `tenure run --rolling` keeps its record beside the instances.
      if (key !== '@rollout') cluster.warn(`ignoring the instance ${JSON.stringify(`${name}/${key}`)}`, error);
      return { text, instance: undefined };
    }
  };
  return {
    prefix,
    convert(values, _, step) {
      const sorted = [...values].sort(([a], [b]) => (a < b ? -1 : 1));
      known = new Map(
        sorted.map(([key, text]) => {
          const old = known.get(key);
          return [key, old?.text === text ? old : decode(key, text)];
        }),
      );
      const next = [...known.values()].flatMap(({ instance }) => instance ?? []);
      if (next.length === 0 && list.length > 0) checkEmpty(prefix, 'same-store', step);
      if (next.length !== list.length || next.some((instance, at) => instance !== list[at])) list = next;
      return list;
    },
  };
}
