import { posix } from 'node:path';
import { messageOf, RucheError } from '../../base/index.ts';
import { parseSignal } from '../../os/index.ts';
import type { RunConfig } from '../documents/image-config.ts';
import { imageError } from '../errors.ts';
import { parseHealthcheck } from './healthcheck.ts';
import { expand, parseJsonList, splitRawWords, splitWords, type Variables } from './shell-words.ts';

/** Matches an EXPOSE argument: a port or port range with an optional protocol. Docker ignores a host part before it. */
const PORT = /^(?:.*:)?(\d{1,5})(?:-(\d{1,5}))?(?:\/(tcp|udp|sctp)?)?$/i;

/** The arguments of an instruction, and what is needed to interpret them. */
export interface Change {
  readonly args: string;
  readonly config: RunConfig;
  readonly variables: Variables;
  readonly escapeCharacter: string;
}

type Apply = (change: Change) => Partial<RunConfig>;

const expandIn = (text: string, change: Change) => expand(text, change.variables, change.escapeCharacter);
const wordsOf = (change: Change) => splitWords(change.args, change.variables, change.escapeCharacter);

/** The instructions that change an image's configuration. Builds and `docker import -c` share them. */
export const CONFIG_INSTRUCTIONS = {
  CMD: ({ args, config }) => ({ Cmd: parseCommand(args, config) }),
  ENTRYPOINT: ({ args, config }) => ({ Entrypoint: parseCommand(args, config) }),
  ENV: (change) => ({ Env: mergeEnvironment(change.config.Env ?? [], parsePairs(change, 'ENV')) }),
  EXPOSE: (change) => {
    // Only this instruction splits the values of variables.
    const words = wordsOf(change).flatMap((word) => word.split(/\s+/).filter(Boolean));
    return { ExposedPorts: { ...change.config.ExposedPorts, ...toKeySet(words.flatMap(parsePorts)) } };
  },
  HEALTHCHECK: ({ args }) => ({ Healthcheck: parseHealthcheck(args) }),
  LABEL: (change) => ({ Labels: { ...change.config.Labels, ...Object.fromEntries(parsePairs(change, 'LABEL')) } }),
  ONBUILD: ({ args, config }) => ({ OnBuild: [...(config.OnBuild ?? []), validateTrigger(args)] }),
  STOPSIGNAL: (change) => ({ StopSignal: validateSignal(expandIn(change.args, change)) }),
  USER: (change) => ({ User: expandIn(change.args, change) }),
  VOLUME: (change) => {
    const paths = parseJsonList(change.args)?.map((path) => expandIn(path.trim(), change)) ?? wordsOf(change);
    if (paths.includes('')) throw invalidChange('VOLUME specified can not be an empty string');
    return { Volumes: { ...change.config.Volumes, ...toKeySet(paths) } };
  },
  WORKDIR: (change) => {
    const path = expandIn(change.args, change);
    if (path === '') throw invalidChange('WORKDIR specified can not be an empty string');
    return { WorkingDir: posix.resolve('/', change.config.WorkingDir ?? '/', path) };
  },
} as const satisfies Record<string, Apply>;

/** Applies Dockerfile instructions in order, one per line. The syntax and the errors match Docker's. */
export function applyChanges(config: RunConfig, changes: readonly string[]): RunConfig {
  return changes.flatMap((change) => change.split('\n')).reduce(applyChange, config);
}

function applyChange(config: RunConfig, line: string): RunConfig {
  const text = line.trim();
  if (text === '' || text.startsWith('#')) return config;
  const [, name = '', args = ''] = /^(\S+)\s*(.*)$/s.exec(text) ?? [];
  const instructions: Readonly<Record<string, Apply>> = CONFIG_INSTRUCTIONS;
  const apply = instructions[name.toUpperCase()];
  if (apply === undefined) throw invalidChange(`${name.toLowerCase()} is not a valid change command`);
  if (args === '') throw invalidChange(`${name.toUpperCase()} requires at least one argument`);
  try {
    return { ...config, ...apply({ args, config, variables: variablesOf(config), escapeCharacter: '\\' }) };
  } catch (error) {
    throw error instanceof RucheError ? error : invalidChange(`${name.toUpperCase()}: ${messageOf(error)}`);
  }
}

/** Returns the environment variables of a configuration. */
export function variablesOf(config: RunConfig): Map<string, string> {
  return new Map((config.Env ?? []).map(split));
}

/** Parses a command. A JSON array is the exec form, and anything else is passed to the image's shell. */
export function parseCommand(args: string, { Shell = [] }: RunConfig): readonly string[] {
  if (args === '') return [];
  return parseJsonList(args) ?? [...(Shell.length > 0 ? Shell : ['/bin/sh', '-c']), args];
}

/** Parses `A=b C="d e"` or the legacy form `A the rest of the line`. */
function parsePairs(change: Change, name: string): Array<[string, string]> {
  const words = splitRawWords(change.args, change.escapeCharacter);
  const toPair = (rawKey: string, rawValue: string): [string, string] => {
    const key = expandIn(rawKey, change);
    if (key === '') throw invalidChange(`${name} names can not be blank`);
    return [key, expandIn(rawValue, change)];
  };
  const [first = ''] = words;
  if (!first.includes('=')) {
    if (words.length < 2) throw invalidChange(`${name} must have two arguments`);
    return [toPair(first, change.args.slice(first.length).trim())];
  }
  return words.map((word) => {
    if (!word.includes('='))
      throw invalidChange(`Syntax error - can't find = in ${JSON.stringify(word)}. Must be of the form: name=value`);
    return toPair(...split(word));
  });
}

function mergeEnvironment(existing: readonly string[], added: ReadonlyArray<readonly [string, string]>): string[] {
  const merged = new Map([...existing.map((entry) => split(entry)), ...added]);
  return [...merged].map(([name, value]) => `${name}=${value}`);
}

function parsePorts(word: string): string[] {
  const [, from = '', to = from, protocol = 'tcp'] = PORT.exec(word) ?? [];
  const first = Number(from);
  const last = Number(to);
  if (from === '' || first < 1 || last > 65_535 || last < first) throw invalidChange(`invalid containerPort: ${word}`);
  return Array.from({ length: last - first + 1 }, (_, at) => `${first + at}/${protocol.toLowerCase()}`);
}

function validateTrigger(args: string): string {
  const word = /^\S+/.exec(args)?.[0].toUpperCase() ?? '';
  if (word === 'ONBUILD') throw invalidChange("Chaining ONBUILD via `ONBUILD ONBUILD` isn't allowed");
  if (word === 'FROM' || word === 'MAINTAINER') throw invalidChange(`${word} isn't allowed as an ONBUILD trigger`);
  return args;
}

function validateSignal(text: string): string {
  if (text === '') throw invalidChange('Invalid signal: it is empty');
  try {
    parseSignal(text);
    return text;
  } catch {
    throw invalidChange(`Invalid signal: ${text}`);
  }
}

function toKeySet(names: readonly string[]): Record<string, unknown> {
  return Object.fromEntries(names.map((name) => [name, {}]));
}

function split(entry: string): [string, string] {
  const equals = entry.indexOf('=');
  return equals === -1 ? [entry, ''] : [entry.slice(0, equals), entry.slice(equals + 1)];
}

function invalidChange(text: string): RucheError {
  return imageError('image-change-invalid', { text });
}
