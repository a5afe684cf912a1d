import { posix } from 'node:path';
import { messageOf, RucheError } from '../../../../base/index.ts';
import type { RunConfig } from '../documents/image-config.ts';
import { imageError } from '../errors.ts';
import { parseHealthcheck } from './healthcheck.ts';
import { expand, splitWords, type Variables } from './shell-words.ts';

/** Matches an EXPOSE argument: a port or port range with an optional protocol. */
const PORT = /^(\d{1,5})(?:-(\d{1,5}))?(?:\/(tcp|udp|sctp))?$/i;

interface Instruction {
  readonly args: string;
  readonly config: RunConfig;
  readonly variables: Variables;
}

type Apply = (instruction: Instruction) => Partial<RunConfig>;

/** The instructions that `docker import -c` accepts. */
const INSTRUCTIONS: Readonly<Record<string, Apply>> = {
  CMD: ({ args }) => ({ Cmd: parseCommand(args) }),
  ENTRYPOINT: ({ args }) => ({ Entrypoint: parseCommand(args) }),
  ENV: ({ args, config, variables }) => ({
    Env: mergeEnvironment(config.Env ?? [], parsePairs(args, variables, 'ENV')),
  }),
  EXPOSE: ({ args, config, variables }) => ({
    ExposedPorts: { ...config.ExposedPorts, ...toKeySet(splitWords(args, variables).flatMap(parsePorts)) },
  }),
  HEALTHCHECK: ({ args }) => ({ Healthcheck: parseHealthcheck(args) }),
  LABEL: ({ args, config, variables }) => ({
    Labels: { ...config.Labels, ...Object.fromEntries(parsePairs(args, variables, 'LABEL')) },
  }),
  ONBUILD: ({ args, config }) => ({ OnBuild: [...(config.OnBuild ?? []), validateTrigger(args)] }),
  STOPSIGNAL: ({ args, variables }) => ({ StopSignal: validateSignal(expand(args, variables)) }),
  USER: ({ args, variables }) => ({ User: expand(args, variables) }),
  VOLUME: ({ args, config, variables }) => ({
    Volumes: { ...config.Volumes, ...toKeySet(parseJsonList(args) ?? splitWords(args, variables)) },
  }),
  WORKDIR: ({ args, config, variables }) => ({
    WorkingDir: posix.resolve('/', config.WorkingDir ?? '/', expand(args, variables)),
  }),
};

/** Applies Dockerfile instructions in order, one per line. The syntax and the errors match Docker's. */
export function applyChanges(config: RunConfig, changes: readonly string[]): RunConfig {
  return changes.flatMap((change) => change.split('\n')).reduce(applyChange, config);
}

function applyChange(config: RunConfig, line: string): RunConfig {
  const text = line.trim();
  if (text === '' || text.startsWith('#')) return config;
  const [, name = '', args = ''] = /^(\S+)\s*(.*)$/s.exec(text) ?? [];
  const apply = INSTRUCTIONS[name.toUpperCase()];
  if (apply === undefined) throw invalidChange(`${name.toLowerCase()} is not a valid change command`);
  if (args === '') throw invalidChange(`${name.toUpperCase()} requires at least one argument`);
  const variables = new Map((config.Env ?? []).map((entry) => split(entry)));
  try {
    return { ...config, ...apply({ args, config, variables }) };
  } catch (error) {
    throw error instanceof RucheError ? error : invalidChange(`${name.toUpperCase()}: ${messageOf(error)}`);
  }
}

/** Parses a command. A JSON array is the exec form, and anything else is the shell form. */
function parseCommand(args: string): readonly string[] {
  return parseJsonList(args) ?? ['/bin/sh', '-c', args];
}

function parseJsonList(args: string): readonly string[] | undefined {
  if (!args.startsWith('[')) return undefined;
  try {
    const list: unknown = JSON.parse(args);
    return Array.isArray(list) && list.every((item) => typeof item === 'string') ? list : undefined;
  } catch {
    // Docker also treats invalid JSON as the shell form.
    return undefined;
  }
}

/** Parses `A=b C="d e"` or the legacy form `A the rest of the line`. */
function parsePairs(args: string, variables: Variables, name: string): Array<[string, string]> {
  const first = /^\S+/.exec(args)?.[0] ?? '';
  if (!first.includes('=')) {
    const value = args.slice(first.length).trim();
    if (value === '') throw invalidChange(`${name} must have two arguments`);
    return [[first, expand(value, variables)]];
  }
  return splitWords(args, variables).map((word) => {
    if (!word.includes('='))
      throw invalidChange(`Syntax error - can't find = in ${JSON.stringify(word)}. Must be of the form: name=value`);
    const [key, value] = split(word);
    if (key === '') throw invalidChange(`${name} names can not be blank`);
    return [key, value];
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
  if (/^\d{1,2}$/.test(text) || /^(SIG)?[A-Z][A-Z0-9]*([+-]\d{1,2})?$/i.test(text)) return text;
  throw invalidChange(`Invalid signal: ${text}`);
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
