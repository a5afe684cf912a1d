import { assert, plainMessageOf } from '../../../base/index.ts';
import { expandFields } from '../../../go-template/index.ts';
import { PatternMatcher, type PatternTest } from '../../../model/filters/index.ts';
import {
  isShippingLogDriver,
  LOG_DRIVERS,
  type LogDriver,
  logOptionsProblem,
  parseLogAddress,
  parseLogFlag,
  parseLogSize,
  type ShippingLogDriver,
} from '../../../model/index.ts';
import type { HostConfig } from '../../interface/container.ts';
import { embeddedError } from '../errors.ts';
import type { ShippingSettings } from './shipping/target.ts';

export interface LogSettings {
  readonly driver: LogDriver | 'none';
  readonly maxSizeBytes: number;
  readonly maxFiles: number;
  /** Set if rotated files are compressed. */
  readonly compress?: true;
  /** The attributes of every line, in the format of `ContainerLogRecord.attributes`. */
  readonly attributes?: string;
  /** The node's default options, if they applied to the container. */
  readonly inherited?: Options;
  /** Set if the driver has a collector. The files are then its buffer. */
  readonly shipping?: ShippingSettings;
}

/** The driver of containers that name none, and the default options of all containers with that driver. */
export interface LogDefaults {
  readonly driver: LogSettings['driver'];
  readonly options: Options;
}

/** The container properties that log attributes can refer to. */
export interface LoggedContainer {
  readonly id: string;
  readonly name: string;
  readonly imageId: string;
  readonly imageName: string;
  readonly labels: Readonly<Record<string, string>>;
  /** Entries have the form `NAME=value`. */
  readonly env: readonly string[];
}

type Options = Readonly<Record<string, string>>;

/** `local` has Docker's defaults. Unlike in Docker, `json-file` is limited too, so that logs cannot fill the disk. */
const defaults: Readonly<Record<'json-file' | 'local', Options>> = {
  'json-file': { 'max-size': '10m', 'max-file': '3' },
  local: { 'max-size': '20m', 'max-file': '5', compress: 'true' },
};
/** The monitor starts a new file at this size. Smaller files would rotate faster than the rotator can preserve them. */
const MIN_SIZE_BYTES = 16_384;
const MAX_FILES = 1000;
/** These limits let every message fit in a datagram. */
const MAX_TAG_BYTES = 1024;
const MAX_ATTRIBUTE_BYTES = 32_768;

/**
 * Parses `LogConfig`. The options `mode` and `max-buffer-size` need no setting, because the monitor writes directly to
 * a local file and never waits for a reader.
 */
export function logSettings(
  config: HostConfig['LogConfig'],
  container: LoggedContainer,
  node: LogDefaults = { driver: 'json-file', options: {} },
): LogSettings {
  const name = config?.Type || node.driver;
  if (name === 'none') return { driver: 'none', maxFiles: 0, maxSizeBytes: 0 };
  const driver = LOG_DRIVERS.find((known) => known === name) ?? rejectOptions(`unknown log driver ${name}`);
  const inherited = driver === node.driver ? node.options : {};
  const requested = { ...inherited, ...config?.Config };
  const problem = logOptionsProblem(driver, requested);
  if (problem !== undefined) rejectOptions(problem);
  const options = isShippingLogDriver(driver) ? cacheOptions(requested) : { ...defaults[driver], ...requested };
  const maxFiles = Number(options['max-file']);
  if (maxFiles > MAX_FILES) rejectOptions(`log option max-file cannot be above ${MAX_FILES}`);
  const attributes = logAttributes(requested, container);
  return {
    driver,
    maxFiles,
    maxSizeBytes: Math.max(MIN_SIZE_BYTES, parseLogSize(options['max-size'] ?? '') ?? 0),
    ...(parseLogFlag(options.compress ?? '') === true && { compress: true }),
    ...(attributes !== '' && { attributes }),
    ...(Object.keys(inherited).length > 0 && { inherited }),
    ...(isShippingLogDriver(driver) && { shipping: shippingSettings(driver, requested, container) }),
  };
}

/** Throws if no container could use the defaults, for example because the template of the tag is invalid. */
export function checkLogDefaults(node: LogDefaults | undefined): void {
  logSettings(undefined, { id: '', name: '', imageId: '', imageName: '', labels: {}, env: [] }, node);
}

/** The sizes are those of Docker's cache. With a single file, each rotation would delete the lines just written. */
function cacheOptions(options: Options): Options {
  return {
    'max-size': options['cache-max-size'] ?? '20m',
    'max-file': String(Math.max(2, Number(options['cache-max-file'] ?? 5))),
    compress: options['cache-compress'] ?? 'false',
  };
}

function shippingSettings(driver: ShippingLogDriver, options: Options, container: LoggedContainer): ShippingSettings {
  const address = parseLogAddress(driver, options[`${driver}-address`]);
  assert(address !== undefined, 'the log address was validated');
  const tag = expandTag(options.tag || '{{.ID}}', container);
  // A newline would let a service forge whole syslog messages.
  if (Buffer.byteLength(tag) > MAX_TAG_BYTES || /\p{Cc}/u.test(tag))
    rejectOptions(`invalid log option tag: use at most ${MAX_TAG_BYTES} bytes and no control characters`);
  const attributes = Object.fromEntries(selectAttributes(options, container));
  if (Buffer.byteLength(JSON.stringify(attributes)) > MAX_ATTRIBUTE_BYTES)
    rejectOptions(`the log options select more than ${MAX_ATTRIBUTE_BYTES} bytes of labels and variables`);
  return { driver, address, options, tag, attributes };
}

function rejectOptions(reason: string): never {
  throw embeddedError('container-log-config-invalid', { reason });
}

/** As in Docker, a variable overrides a label of the same name. */
function selectAttributes(options: Options, { labels, env }: LoggedContainer): Map<string, string> {
  const variables = env.map((entry) => entry.split(/=(.*)/s, 2));
  return new Map([...select(Object.entries(labels), options, 'labels'), ...select(variables, options, 'env')]);
}

/** As in Docker, the attributes are sorted by name. */
function logAttributes(options: Options, container: LoggedContainer): string {
  const tag = expandTag(options.tag ?? '', container);
  const attributes = selectAttributes(options, container);
  if (tag !== '') attributes.set('tag', tag);
  const query = new URLSearchParams([...attributes]);
  query.sort();
  return query.toString().replaceAll('&', ',');
}

/** Returns the pairs whose names are listed in the option `kind`, or match the option `<kind>-regex`. */
function select(pairs: readonly (readonly string[])[], options: Options, kind: 'labels' | 'env'): [string, string][] {
  const names = new Set(options[kind]?.split(','));
  const matches = parsePattern(options, `${kind}-regex`);
  return pairs.flatMap(([name = '', value]): [string, string][] =>
    value !== undefined && (names.has(name) || matches?.(name)) ? [[name, value]] : [],
  );
}

function parsePattern(options: Options, name: string): PatternTest | undefined {
  const source = options[name] ?? '';
  if (source === '') return undefined;
  return (
    new PatternMatcher().compile(source) ??
    rejectOptions(`invalid log option ${name}: ${JSON.stringify(source)} is not a regular expression in RE2 syntax`)
  );
}

/** Expands the fields that Docker documents for log tags. */
function expandTag(tag: string, { id, name, imageId, imageName, labels }: LoggedContainer): string {
  try {
    return expandFields(tag, 'logger.Info', {
      ID: id.slice(0, 12),
      FullID: id,
      Name: name,
      ImageID: imageId.replace(/^sha256:/, '').slice(0, 12),
      ImageFullID: imageId,
      ImageName: imageName,
      DaemonName: 'docker',
      ContainerLabels: new Map(Object.entries(labels)),
    });
  } catch (cause) {
    return rejectOptions(`invalid log option tag: ${plainMessageOf(cause)}`);
  }
}
