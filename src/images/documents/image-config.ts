import type { Static } from 'typebox';
import { type Digest, parseDigest } from '../digest.ts';
import { flag, integer, invalidDocument, keySet, list, parseDocument, struct, text, textMap, texts } from './json.ts';

/** Far larger than any real configuration. A larger one is rejected before parsing. */
export const MAX_CONFIG_BYTES = 8 * 1024 * 1024;
/** Docker's limit. overlayfs itself supports 500 layers. */
export const MAX_LAYERS = 127;

const runConfigSchema = struct({
  User: text,
  ExposedPorts: keySet,
  Env: texts,
  Entrypoint: texts,
  Cmd: texts,
  Volumes: keySet,
  WorkingDir: text,
  Labels: textMap,
  StopSignal: text,
  Healthcheck: struct({
    Test: texts,
    Interval: integer,
    Timeout: integer,
    StartPeriod: integer,
    StartInterval: integer,
    Retries: integer,
  }),
  OnBuild: texts,
  Shell: texts,
  ArgsEscaped: flag,
});
/** An image's defaults for its containers: `ImageRunConfig` and the fields that only builders use. */
export type RunConfig = Static<typeof runConfigSchema>;

const imageConfigSchema = struct({
  os: text,
  architecture: text,
  variant: text,
  'os.version': text,
  created: text,
  author: text,
  comment: text,
  docker_version: text,
  config: runConfigSchema,
  rootfs: struct({ diff_ids: texts }),
  history: list(struct({ created: text, created_by: text, author: text, comment: text, empty_layer: flag })),
});

export interface HistoryEntry {
  readonly created?: string;
  readonly createdBy?: string;
  readonly author?: string;
  readonly comment?: string;
  readonly isEmptyLayer: boolean;
}

/** An image's configuration, whose digest is its id. Source: OCI image specification, config.md. */
export interface ImageConfig {
  readonly os: string;
  readonly architecture: string;
  readonly variant?: string;
  readonly osVersion?: string;
  /** An RFC 3339 timestamp. */
  readonly created?: string;
  readonly author?: string;
  readonly comment?: string;
  readonly dockerVersion?: string;
  readonly run: RunConfig;
  /** The digests of the uncompressed layer archives, bottom first. */
  readonly diffIds: readonly Digest[];
  readonly history: readonly HistoryEntry[];
}

/** Parses an image configuration and ignores unknown fields. */
export function parseImageConfig(bytes: Uint8Array): ImageConfig {
  const where = 'the image configuration';
  const {
    os,
    architecture = '',
    'os.version': osVersion,
    docker_version,
    config = {},
    rootfs,
    history = [],
    ...metadata
  } = parseDocument(imageConfigSchema, bytes, where);
  const diffIds = rootfs?.diff_ids ?? [];
  if (diffIds.length > MAX_LAYERS) throw invalidDocument(where, `it has more than ${MAX_LAYERS} layers`);
  if (metadata.created !== undefined && Number.isNaN(Date.parse(metadata.created)))
    throw invalidDocument(where, 'created is not a valid timestamp');
  return {
    os: os || 'linux',
    architecture,
    ...metadata,
    ...optional('osVersion', osVersion),
    ...optional('dockerVersion', docker_version),
    run: config,
    diffIds: diffIds.map((diffId) => parseDigest(diffId, where)),
    history: history.map(({ created_by, empty_layer = false, ...entry }) => ({
      ...entry,
      ...optional('createdBy', created_by),
      isEmptyLayer: empty_layer,
    })),
  };
}

/** Encodes a configuration with the fields in Docker's order. */
export function encodeImageConfig(config: ImageConfig): Buffer {
  return Buffer.from(
    JSON.stringify({
      architecture: config.architecture,
      ...optional('variant', config.variant),
      ...optional('comment', config.comment),
      ...optional('author', config.author),
      config: config.run,
      created: config.created,
      history: config.history.map((entry) => ({
        ...optional('created', entry.created),
        ...optional('created_by', entry.createdBy),
        ...optional('author', entry.author),
        ...optional('comment', entry.comment),
        ...(entry.isEmptyLayer ? { empty_layer: true } : {}),
      })),
      os: config.os,
      rootfs: { type: 'layers', diff_ids: config.diffIds },
    }),
  );
}

/** Returns an object with the field, or an empty object if the value is undefined. */
function optional<K extends string, V>(name: K, value: V | undefined): { readonly [P in K]?: V } {
  return (value === undefined ? {} : { [name]: value }) as { readonly [P in K]?: V }; // TypeScript widens a computed key to string.
}
