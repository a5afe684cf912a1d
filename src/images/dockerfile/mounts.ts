// Parses `RUN --mount`. No option names a path of the node: a source is a path in the context, a stage or an image.
import { posix } from 'node:path';
import { parseSize } from '../../model/index.ts';
import { buildError } from './errors.ts';

/** The files that a mount starts with. */
export interface MountContent {
  /** A stage or an image. The default is the build context. */
  readonly from: string | undefined;
  readonly path: string;
}

export interface Ownership {
  readonly uid: number;
  readonly gid: number;
  readonly mode: number;
}

interface MountBase {
  readonly target: string;
  readonly isReadOnly: boolean;
}

/** A directory that is kept between builds. */
export interface CacheMount extends MountBase, Ownership {
  readonly kind: 'cache';
  readonly id: string;
  readonly content: MountContent | undefined;
  /** Whether other builds must wait while a step uses it. */
  readonly isExclusive: boolean;
}

/** Provides a secret as a file, as a variable or as both. */
export interface SecretMount extends Ownership {
  readonly kind: 'secret';
  readonly id: string;
  readonly target: string | undefined;
  readonly variable: string | undefined;
  readonly isRequired: boolean;
}

export type StepMount =
  | CacheMount
  | SecretMount
  | (MountBase & { readonly kind: 'bind'; readonly content: MountContent })
  | (MountBase & { readonly kind: 'tmpfs'; readonly sizeBytes: number });

type Options = ReadonlyMap<string, string>;

const ALIASES = new Map(
  Object.entries({ src: 'source', dst: 'target', destination: 'target', readonly: 'ro', readwrite: 'rw' }),
);
const BOOLEAN_OPTIONS = ['ro', 'rw', 'required'];
const COMMON_OPTIONS = ['type', 'target', 'id', 'ro', 'rw'];
const OPTIONS_BY_TYPE = new Map([
  ['bind', ['from', 'source']],
  ['cache', ['from', 'source', 'sharing', 'uid', 'gid', 'mode']],
  ['secret', ['source', 'env', 'required', 'uid', 'gid', 'mode']],
  ['tmpfs', ['size']],
]);

/** Parses the expanded value of one `--mount` flag. Throws if it is invalid or unsupported. */
export function parseMount(text: string, workingDirectory: string): StepMount {
  if (text.includes('\0')) throw new Error('--mount cannot contain a NUL character');
  const options: Options = new Map(text.split(',').map(parseOption));
  const type = options.get('type')?.toLowerCase() ?? 'bind';
  const known = OPTIONS_BY_TYPE.get(type);
  if (known === undefined) throw buildError('build-unsupported', { what: `RUN --mount=type=${type}` });
  const unknown = [...options.keys()].find((name) => !COMMON_OPTIONS.includes(name) && !known.includes(name));
  if (unknown !== undefined)
    throw buildError('build-unsupported', { what: `the option ${unknown} of a ${type} mount` });
  if (type === 'secret') return parseSecret(options, workingDirectory);

  const path = options.get('target') ?? '';
  const target = resolveTarget(path, workingDirectory);
  const isWritable = parseBoolean('rw', options.get('rw')) ?? type !== 'bind';
  const isReadOnly = parseBoolean('ro', options.get('ro')) ?? !isWritable;
  const content = { from: options.get('from') || undefined, path: posix.resolve('/', options.get('source') ?? '') };
  if (type === 'bind') return { kind: 'bind', target, isReadOnly, content };
  if (type === 'tmpfs') {
    const sizeBytes = parseSize(options.get('size') ?? '0') ?? -1;
    if (sizeBytes < 0) throw new Error(`invalid value for size: ${options.get('size')}`);
    return { kind: 'tmpfs', target, isReadOnly, sizeBytes };
  }
  return {
    kind: 'cache',
    // Each source is another directory of the cache.
    id: `${options.get('id') || posix.join(path, '.')}\0${content.path}`,
    target,
    isReadOnly,
    content: content.from === undefined ? undefined : content,
    isExclusive: checked(options, 'sharing', /^(shared|locked|private)$/i, 'shared').toLowerCase() !== 'shared',
    ...parseOwnership(options, '755'),
  };
}

/** Returns the files that a mount starts with, if it has any. */
export function contentOf(mount: StepMount): MountContent | undefined {
  return 'content' in mount ? mount.content : undefined;
}

/** Parses the value of a flag or an option as Go does. Returns `undefined` if there is none. */
export function parseBoolean(name: string, value: string | undefined): boolean | undefined {
  if (value === undefined) return undefined;
  if (!/^(1|t|true|0|f|false)$/i.test(value)) throw new Error(`invalid value for ${name}: ${value}`);
  return /^[1t]/i.test(value);
}

function parseOption(field: string): [string, string] {
  const [key = '', value] = field.split(/=(.*)/s);
  const name = ALIASES.get(key.toLowerCase()) ?? key.toLowerCase();
  if (value === undefined && !BOOLEAN_OPTIONS.includes(name))
    throw new Error(`the mount option "${field}" needs a value`);
  return [name, value ?? 'true'];
}

function parseSecret(options: Options, workingDirectory: string): SecretMount {
  if (options.has('source') && options.has('id')) throw new Error('a secret mount cannot have both source and id');
  const id = options.get('source') || options.get('id') || posix.basename(options.get('target') ?? '');
  if (id === '') throw new Error('a secret mount needs an id or a target');
  const variable = options.has('env') ? checked(options, 'env', /^[^=]+$/, '') : undefined;
  const path = options.get('target') || (variable === undefined ? `/run/secrets/${posix.basename(id)}` : undefined);
  const target = path === undefined ? undefined : resolveTarget(path, workingDirectory);
  const isRequired = parseBoolean('required', options.get('required')) ?? false;
  return { kind: 'secret', id, target, variable, isRequired, ...parseOwnership(options, '400') };
}

function resolveTarget(path: string, workingDirectory: string): string {
  const target = posix.resolve(workingDirectory, path);
  if (target === '/') throw new Error('--mount needs a valid target other than /');
  return target;
}

function parseOwnership(options: Options, defaultMode: string): Ownership {
  return {
    uid: Number(checked(options, 'uid', /^1?\d{1,9}$/, '0')),
    gid: Number(checked(options, 'gid', /^1?\d{1,9}$/, '0')),
    mode: Number.parseInt(checked(options, 'mode', /^0*[0-7]{1,4}$/, defaultMode), 8),
  };
}

function checked(options: Options, name: string, pattern: RegExp, fallback: string): string {
  const value = options.get(name) ?? fallback;
  if (!pattern.test(value)) throw new Error(`invalid value for ${name}: ${value}`);
  return value;
}
