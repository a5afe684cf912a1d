import { Unsafe } from 'typebox';
import {
  buildError,
  familiarName,
  hostPlatform,
  imageError,
  integer,
  list,
  parseDocument,
  parsePlatform,
  parseReference,
  platformRank,
  struct,
  text,
  textMap,
  withDefaultTag,
} from '../../../images/index.ts';
import type { HostConfig } from '../../interface/container.ts';

/** The limit for all encoded secrets of a build, which are kept in memory. */
const MAX_SECRETS_BYTES = 4 * 1024 * 1024;

/** The validated parameters of `POST /build`. */
export interface BuildOptions {
  /** The Dockerfile's path in the context. */
  readonly dockerfile: string;
  readonly tags: readonly string[];
  readonly args: Readonly<Record<string, string>>;
  readonly labels: Readonly<Record<string, string>>;
  /** The lowercase name of the last stage to build, or an empty string. */
  readonly target: string;
  /** The stack that owns the cache mounts and the results of `RUN`, or an empty string. This parameter and the next three are Ruche's own. */
  readonly stack: string;
  /** The IDs of the images that the same deployment has built already. */
  readonly earlierImages: readonly string[];
  /** The length of the secrets at the start of the body. See `receiveSecrets`. */
  readonly secretsBytes: number;
  /** Whether the context has the format that `assembleChunks` reads. */
  readonly isChunked: boolean;
  readonly isQuiet: boolean;
  readonly alwaysPull: boolean;
  readonly usesCache: boolean;
  /** Explains the options that are accepted without effect. */
  readonly warnings: readonly string[];
  /** The network and the resource limits of `RUN` steps. */
  readonly hostConfig: HostConfig;
}

/** The query parameters that are rejected, and their names in the CLI. */
export const UNSUPPORTED = {
  remote: 'a context URL',
  cgroupparent: '--cgroup-parent',
  outputs: '--output',
  securityopt: '--security-opt',
  squash: '--squash',
};

/** An argument whose value is null is dropped, so that it keeps the Dockerfile's default. */
const argsSchema = Unsafe<Record<string, string>>({
  type: 'object',
  additionalProperties: { type: ['string', 'null'] },
  description: 'an object with string values',
});
const ulimitsSchema = list(struct({ Name: text, Soft: integer, Hard: integer }));

/** Parses the query of `POST /build`. Throws if a parameter is invalid or unsupported. */
export function parseBuildOptions(query: URLSearchParams): BuildOptions {
  const get = (name: string) => query.get(name) ?? '';
  const isSet = (name: string) => !/^(|0|no|false|none|null|\[\])$/i.test(get(name));
  const json = (name: string, fallback: string) => (isSet(name) ? get(name) : fallback);
  const limit = (name: string) => parseDocument(integer, json(name, '0'), name);
  for (const [name, what] of Object.entries(UNSUPPORTED))
    if (isSet(name)) throw buildError('build-unsupported', { what });
  const host = hostPlatform();
  if (isSet('platform') && platformRank(parsePlatform(get('platform'), host), host) !== platformRank(host, host))
    throw buildError('build-unsupported', { what: `--platform ${get('platform')}` });
  const args = parseDocument(argsSchema, json('buildargs', '{}'), 'buildargs');
  const target = get('target').toLowerCase();
  const secretsBytes = limit('secretsbytes');
  if (secretsBytes < 0 || secretsBytes > MAX_SECRETS_BYTES)
    throw buildError('build-failed', { reason: 'the secrets of a build can have at most 3 MiB in total' });
  return {
    dockerfile: get('dockerfile') || 'Dockerfile',
    tags: query.getAll('t').filter(Boolean).map(parseTag),
    args,
    labels: parseDocument(textMap, json('labels', '{}'), 'labels'),
    target,
    stack: get('stack'),
    earlierImages: query.getAll('earlierimage'),
    secretsBytes,
    isChunked: isSet('chunked'),
    isQuiet: isSet('q'),
    alwaysPull: isSet('pull'),
    usesCache: !isSet('nocache'),
    warnings: isSet('cachefrom')
      ? ["--cache-from has no effect: the embedded engine uses only this node's build cache"]
      : [],
    hostConfig: {
      NetworkMode: get('networkmode') || 'default',
      ExtraHosts: query.getAll('extrahosts').filter(Boolean),
      Memory: limit('memory'),
      MemorySwap: limit('memswap'),
      CpuShares: limit('cpushares'),
      CpuPeriod: limit('cpuperiod'),
      CpuQuota: limit('cpuquota'),
      CpusetCpus: get('cpusetcpus'),
      CpusetMems: get('cpusetmems'),
      ShmSize: limit('shmsize'),
      Ulimits: parseDocument(ulimitsSchema, json('ulimits', '[]'), 'ulimits').map(
        ({ Name = '', Soft = 0, Hard = 0 }) => ({ Name, Soft, Hard }),
      ),
    },
  };
}

function parseTag(tag: string): string {
  const reference = withDefaultTag(parseReference(tag));
  if (reference.digest !== undefined)
    throw imageError('image-tag-invalid', { text: 'build tag cannot contain a digest' });
  return familiarName(reference);
}
