// Turns the instructions that change files into typed steps. The functions throw a plain `Error` for invalid arguments.
import { posix } from 'node:path';
import type { Digest, RunConfig } from '../../../images/index.ts';
import {
  type Change,
  expand,
  expandDocument,
  parseCommand,
  parseJsonList,
  splitRawWords,
} from '../../../images/index.ts';
import { argsWithHeredocs, type Instruction } from './dockerfile.ts';
import { buildError } from './errors.ts';

/** Where a step finds the script of a here-document that starts with `#!`. */
export const SCRIPT_PATH = '/dev/pipes/script';

/** A directory that `RUN --mount=type=cache` keeps between builds. */
export interface CacheMount {
  readonly id: string;
  readonly target: string;
  readonly isReadOnly: boolean;
  /** Whether other builds must wait while a step uses it. */
  readonly isExclusive: boolean;
  readonly uid: number;
  readonly gid: number;
  readonly mode: number;
}

export interface RunStep {
  readonly command: readonly string[];
  /** The content of `SCRIPT_PATH`. */
  readonly script?: string;
  readonly mounts: readonly CacheMount[];
  /** The image's configuration, with the build arguments added to its environment. */
  readonly config: RunConfig;
}

export type StepSource =
  | { readonly kind: 'pattern'; readonly pattern: string }
  | { readonly kind: 'url'; readonly url: string }
  | { readonly kind: 'text'; readonly name: string; readonly content: string };

/** `COPY`, `ADD`, or `WORKDIR`, which has no sources. */
export interface CopyStep {
  /** The stage or image with the sources. The default is the build context. */
  readonly from?: { readonly name: string; readonly layers: readonly Digest[] };
  readonly sources: readonly StepSource[];
  /** An absolute path. It ends in a slash if it must be a directory. */
  readonly destination: string;
  readonly unpacksArchives: boolean;
  /** `USER` or `USER:GROUP`, as names or numbers. */
  readonly owner?: string;
  readonly mode?: number;
}

/** Returns the expanded values of a flag. */
export function flagValues({ flags, escapeCharacter }: Instruction, name: string, variables: Change['variables']) {
  return flags.filter((flag) => flag.name === name).map(({ value }) => expand(value, variables, escapeCharacter));
}

/** Parses `RUN`. A here-document without a command is the command itself, or a script if it starts with `#!`. */
export function parseRun(instruction: Instruction, { config, variables }: Change): Omit<RunStep, 'config'> {
  const mounts = flagValues(instruction, 'mount', variables).map((value) => parseMount(value, config));
  const script = instruction.heredocs.find(({ word }) => word === instruction.args)?.content;
  if (script?.startsWith('#!')) return { command: [SCRIPT_PATH], script, mounts };
  // The line break keeps a script that starts with a bracket from being read as JSON.
  const command = parseCommand(script === undefined ? argsWithHeredocs(instruction) : `\n${script}`, config);
  if (command.length === 0) throw new Error('no command specified');
  return { command, mounts };
}

const CACHE_OPTIONS = ['type', 'id', 'target', 'dst', 'destination', 'ro', 'readonly', 'sharing', 'uid', 'gid', 'mode'];

/** Parses `--mount`. Only the engine chooses the source of a mount, so that no step can reach the node's files. */
function parseMount(text: string, { WorkingDir = '/' }: RunConfig): CacheMount {
  const options = new Map(
    text.split(',').map((field) => {
      const [name = '', value = 'true'] = field.split(/=(.*)/s);
      return [name.toLowerCase(), value];
    }),
  );
  const type = options.get('type') ?? 'bind';
  if (type !== 'cache') throw buildError('build-unsupported', { what: `RUN --mount=type=${type}` });
  const unknown = [...options.keys()].find((name) => !CACHE_OPTIONS.includes(name));
  if (unknown !== undefined) throw buildError('build-unsupported', { what: `the option ${unknown} of a cache mount` });
  const option = (name: string, pattern: RegExp, fallback: string) => {
    const value = options.get(name) ?? fallback;
    if (!pattern.test(value)) throw new Error(`invalid value for ${name} in --mount: ${value}`);
    return value;
  };
  const path = options.get('target') ?? options.get('dst') ?? options.get('destination') ?? '/';
  const target = posix.resolve('/', WorkingDir, path);
  if (target === '/' || target.includes('\0')) throw new Error('--mount needs a valid target other than /');
  return {
    id: options.get('id') ?? target,
    target,
    isReadOnly: ['ro', 'readonly'].some((name) => option(name, /^(true|false)$/, 'false') === 'true'),
    isExclusive: option('sharing', /^(shared|locked|private)$/, 'shared') !== 'shared',
    uid: Number(option('uid', /^\d{1,9}$/, '0')),
    gid: Number(option('gid', /^\d{1,9}$/, '0')),
    mode: parseMode(options.get('mode') ?? '755'),
  };
}

/** Parses `COPY` or `ADD`, except for `--from`. */
export function parseCopy(instruction: Instruction, { config, variables, escapeCharacter }: Change): CopyStep {
  const { keyword, args, heredocs, flags } = instruction;
  const words = [...(parseJsonList(args) ?? splitRawWords(args, escapeCharacter))];
  const lastWord = words.pop();
  if (lastWord === undefined || words.length === 0) throw new Error(`${keyword} requires at least two arguments`);
  const isFromContext = !flags.some(({ name }) => name === 'from');
  const sources = words.map((word): StepSource => {
    const heredoc = heredocs.find((each) => each.word === word);
    if (heredoc !== undefined) {
      const content = heredoc.isQuoted ? heredoc.content : expandDocument(heredoc.content, variables);
      return { kind: 'text', name: posix.basename(heredoc.name), content };
    }
    const source = expand(word, variables, escapeCharacter);
    if (keyword === 'ADD' && /^git(@|:\/\/)|^https?:\/\/.*\.git(#|$)/.test(source))
      throw buildError('build-unsupported', { what: 'ADD from a Git repository' });
    if (/^https?:\/\//.test(source)) {
      if (keyword === 'COPY') throw new Error("source can't be a URL for COPY");
      return { kind: 'url', url: source };
    }
    if (isFromContext && `${posix.normalize(source)}/`.startsWith('../'))
      throw new Error(`forbidden path outside the build context: ${source}`);
    return { kind: 'pattern', pattern: posix.resolve('/', source).slice(1) };
  });
  const requested = expand(lastWord, variables, escapeCharacter);
  const path = posix.resolve('/', config.WorkingDir ?? '/', requested);
  const isDirectory = /(^|\/)\.?$/.test(requested);
  const [owner] = flagValues(instruction, 'chown', variables);
  const [mode] = flagValues(instruction, 'chmod', variables);
  return {
    sources,
    destination: isDirectory ? posix.join(path, '/') : path,
    unpacksArchives: keyword === 'ADD',
    ...(owner && { owner }),
    ...(mode && { mode: parseMode(mode) }),
  };
}

function parseMode(text: string): number {
  if (!/^0?[0-7]{1,4}$/.test(text)) throw new Error(`invalid mode ${text}: use an octal number, such as 755`);
  return Number.parseInt(text, 8);
}
