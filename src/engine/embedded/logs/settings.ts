import { messageOf } from '../../../base/index.ts';
import { expandFields, fileLogOptionsProblem, parseLogFlag, parseLogSize } from '../../../model/index.ts';
import type { HostConfig } from '../../interface/container.ts';
import { embeddedError } from '../errors.ts';

/** The engine's log drivers, except `none`. They share one file format and differ only in their defaults. */
export const LOG_DRIVERS = ['json-file', 'local'] as const;

export interface LogSettings {
  readonly driver: (typeof LOG_DRIVERS)[number] | 'none';
  readonly maxSizeBytes: number;
  readonly maxFiles: number;
  /** Set if rotated files are compressed. */
  readonly compress?: true;
  /** The attributes of every line, in the format of `ContainerLogRecord.attributes`. */
  readonly attributes?: string;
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
const defaults: Readonly<Record<(typeof LOG_DRIVERS)[number], Options>> = {
  'json-file': { 'max-size': '10m', 'max-file': '3' },
  local: { 'max-size': '20m', 'max-file': '5', compress: 'true' },
};
/** The monitor starts a new file at this size. Smaller files would rotate faster than the rotator can preserve them. */
const MIN_SIZE_BYTES = 16_384;
const MAX_FILES = 1000;

/**
 * Parses `LogConfig`. The options `mode` and `max-buffer-size` need no setting, because the monitor writes directly to
 * a local file and never waits for a reader.
 */
export function logSettings(config: HostConfig['LogConfig'], container: LoggedContainer): LogSettings {
  if (config?.Type === 'none') return { driver: 'none', maxFiles: 0, maxSizeBytes: 0 };
  const driver = config?.Type === 'local' ? 'local' : 'json-file';
  const problem = fileLogOptionsProblem(config?.Config ?? {});
  if (problem !== undefined) rejectOptions(problem);
  const options = { ...defaults[driver], ...config?.Config };
  const maxFiles = Number(options['max-file']);
  if (maxFiles > MAX_FILES) rejectOptions(`log option max-file cannot be above ${MAX_FILES}`);
  const attributes = logAttributes(options, container);
  return {
    driver,
    maxFiles,
    maxSizeBytes: Math.max(MIN_SIZE_BYTES, parseLogSize(options['max-size'] ?? '') ?? 0),
    ...(parseLogFlag(options.compress ?? '') === true && { compress: true }),
    ...(attributes !== '' && { attributes }),
  };
}

function rejectOptions(reason: string): never {
  throw embeddedError('container-log-config-invalid', { reason });
}

/** As in Docker, a variable overrides a label of the same name, and the attributes are sorted by name. */
function logAttributes(options: Options, container: LoggedContainer): string {
  const variables = container.env.map((entry) => entry.split(/=(.*)/s, 2));
  const tag = expandTag(options.tag ?? '', container);
  const attributes = new Map([
    ...select(Object.entries(container.labels), options, 'labels'),
    ...select(variables, options, 'env'),
  ]);
  if (tag !== '') attributes.set('tag', tag);
  const query = new URLSearchParams([...attributes]);
  query.sort();
  return query.toString().replaceAll('&', ',');
}

/** Returns the pairs whose names are listed in the option `kind`, or match the option `<kind>-regex`. */
function select(pairs: readonly (readonly string[])[], options: Options, kind: 'labels' | 'env'): [string, string][] {
  const names = options[kind]?.split(',') ?? [];
  const pattern = parsePattern(options, `${kind}-regex`);
  return pairs.flatMap(([name = '', value]): [string, string][] =>
    value !== undefined && (names.includes(name) || pattern?.test(name)) ? [[name, value]] : [],
  );
}

function parsePattern(options: Options, name: string): RegExp | undefined {
  const source = options[name] ?? '';
  try {
    return source === '' ? undefined : new RegExp(source);
  } catch (cause) {
    return rejectOptions(`invalid log option ${name}: ${messageOf(cause)}`);
  }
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
    return rejectOptions(`invalid log option tag: ${messageOf(cause).replace(/^rpc error: .*? desc = /, '')}`);
  }
}
