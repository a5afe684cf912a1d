// Turns the instructions that change files into typed steps. The functions throw for invalid or unsupported arguments.
import { posix } from 'node:path';
import {
  argsWithHeredocs,
  buildError,
  type Change,
  contentOf,
  expand,
  expandDocument,
  type Instruction,
  parseBoolean,
  parseCommand,
  parseJsonList,
  parseMount,
  type StepMount,
  splitArguments,
} from '../../../images/index.ts';
import { type ModeChange, parseModeChange } from '../archive/file-mode.ts';
import type { TreeSource } from '../archive/helper/protocol.ts';

/** Where a step finds the script of a here-document that starts with `#!`. */
export const SCRIPT_PATH = '/dev/pipes/script';

const GIT_SOURCE = /^git@|^(git|ssh):\/\/|^https?:\/\/[^?#]*\.git([?#]|$)/;
const CHECKSUM = /^sha(256:[\da-f]{64}|384:[\da-f]{96}|512:[\da-f]{128})$/;

export interface RunStep {
  readonly kind: 'run';
  readonly command: readonly string[];
  /** The content of `SCRIPT_PATH`. */
  readonly script?: string;
  readonly mounts: readonly StepMount[];
  readonly network: 'default' | 'none' | 'host';
  /** The environment includes the build arguments. */
  readonly config: { readonly User: string; readonly Env: readonly string[]; readonly WorkingDir: string };
}

export interface UrlSource {
  readonly kind: 'url';
  readonly url: string;
  /** A digest, such as `sha256:…`. */
  readonly checksum: string | undefined;
  readonly mayUnpack: boolean;
}

export type StepSource =
  TreeSource | UrlSource | { readonly kind: 'text'; readonly name: string; readonly content: string };

/** `COPY`, `ADD`, or `WORKDIR`, which has no sources. */
export interface CopyStep {
  readonly kind: 'copy';
  /** The stage or image with the sources. The default is the build context. */
  readonly from?: string | undefined;
  readonly sources: readonly StepSource[];
  /** An absolute path. It ends in a slash if it must be a directory. */
  readonly destination: string;
  readonly excludes?: readonly string[];
  /** `USER` or `USER:GROUP`, as names or numbers. */
  readonly owner?: string | undefined;
  readonly mode?: ModeChange | undefined;
}

export type FileStep = RunStep | CopyStep;

/** Returns the names of the stages and images that a step reads. */
export function sourceNames(step: FileStep): string[] {
  const readers = step.kind === 'copy' ? [step] : step.mounts.map(contentOf);
  return readers.flatMap((reader) => reader?.from ?? []);
}

/** Returns the expanded values of a flag. */
export function flagValues({ flags, escapeCharacter }: Instruction, name: string, variables: Change['variables']) {
  return flags.filter((flag) => flag.name === name).map(({ value }) => expand(value, variables, escapeCharacter));
}

/** Parses `RUN`. A here-document without a command is the command itself, or a script if it starts with `#!`. */
export function parseRun(instruction: Instruction, { config, variables }: Change): RunStep {
  const flag = (name: string) => flagValues(instruction, name, variables);
  if (flag('security').some((value) => value !== 'sandbox'))
    throw buildError('build-unsupported', { what: 'RUN --security' });
  if (flag('device').length > 0) throw buildError('build-unsupported', { what: 'RUN --device' });
  const [network = 'default'] = flag('network');
  if (network !== 'default' && network !== 'none' && network !== 'host')
    throw new Error(`invalid network ${network}: use default, none or host`);
  const WorkingDir = posix.resolve('/', config.WorkingDir ?? '/');
  const Env = [...variables].map(([name, value]) => `${name}=${value}`);
  const mounts = flag('mount').map((value) => parseMount(value, WorkingDir));
  const step = { kind: 'run', mounts, network, config: { User: config.User ?? '', Env, WorkingDir } } as const;
  const isOnlyHeredoc = splitArguments(instruction).length === 1;
  const script = isOnlyHeredoc ? instruction.heredocs[0]?.content : undefined;
  if (script?.startsWith('#!')) return { ...step, command: parseCommand(SCRIPT_PATH, config), script };
  // The line break keeps a script that starts with a bracket from being read as JSON.
  const command = parseCommand(script === undefined ? argsWithHeredocs(instruction) : `\n${script}`, config);
  if (command.length === 0) throw new Error('no command specified');
  return { ...step, command };
}

/** Parses `COPY` or `ADD`, except for `--from`. */
export function parseCopy(instruction: Instruction, change: Change): CopyStep {
  const { config, variables, escapeCharacter } = change;
  const flag = (name: string) => flagValues(instruction, name, variables);
  const words = [...(parseJsonList(instruction.args) ?? splitArguments(instruction))];
  const lastWord = words.pop();
  if (lastWord === undefined || words.length === 0)
    throw new Error(`${instruction.keyword} requires at least two arguments`);
  const sources = words.map((word) => parseSource(word, instruction, change));
  if (flag('checksum').some(Boolean) && (sources.length > 1 || sources[0]?.kind !== 'url'))
    throw new Error('--checksum needs a single source that is an HTTP or HTTPS URL');
  // As in a Docker Engine without the containerd image store, a linked copy is an ordinary one.
  parseBoolean('--link', flag('link')[0]);
  const requested = expand(lastWord, variables, escapeCharacter);
  const path = posix.resolve('/', config.WorkingDir ?? '/', requested);
  const isDirectory = /(^|\/)\.?$/.test(requested);
  const [mode] = flag('chmod');
  return {
    kind: 'copy',
    sources,
    destination: isDirectory ? posix.join(path, '/') : path,
    excludes: flag('exclude'),
    owner: flag('chown')[0],
    mode: mode ? parseModeChange(mode) : undefined,
  };
}

function parseSource(word: string, instruction: Instruction, { variables, escapeCharacter }: Change): StepSource {
  const flag = (name: string) => flagValues(instruction, name, variables)[0];
  const heredoc = instruction.heredocs.find((each) => each.word === word);
  if (heredoc !== undefined) {
    const content = heredoc.isQuoted ? heredoc.content : expandDocument(heredoc.content, variables);
    return { kind: 'text', name: posix.basename(heredoc.name), content };
  }
  const source = expand(word, variables, escapeCharacter);
  const isAdd = instruction.keyword === 'ADD';
  const unpack = parseBoolean('--unpack', flag('unpack'));
  if (isAdd && GIT_SOURCE.test(source)) throw buildError('build-unsupported', { what: 'ADD from a Git repository' });
  if (/^https?:\/\//.test(source)) {
    if (!isAdd) throw new Error("source can't be a URL for COPY");
    const checksum = flag('checksum') || undefined;
    if (checksum !== undefined && !CHECKSUM.test(checksum))
      throw new Error(`invalid checksum ${checksum}: expected sha256: and 64 hexadecimal digits`);
    return { kind: 'url', url: new URL(source).href, checksum, mayUnpack: unpack ?? false };
  }
  // A leading .. stays at the root of the context or stage.
  const inside = (path: string) => posix.resolve('/', path).slice(1);
  if (!parseBoolean('--parents', flag('parents')))
    return { kind: 'pattern', path: inside(source), mayUnpack: unpack ?? isAdd };
  const [, root = '', pattern = source] = /^(.*?)\/\.\/(.*)$/s.exec(source) ?? [];
  return { kind: 'parents', path: inside(root), pattern: inside(pattern) };
}
