import { posix } from 'node:path';
import { parseJsonList } from '../operations/shell-words.ts';
import { parseMount } from './mounts.ts';
import { argsWithHeredocs, type Instruction, parseDockerfile, parseTrigger, splitArguments } from './parser.ts';

/** Variables, quotes and escapes are not resolved here. */
const NEEDS_EXPANSION = /[$"'\\`]/;
const WHOLE_CONTEXT = '.';

/**
 * Lists the paths that a Dockerfile reads from its context. They are relative, and they can have wildcards.
 *
 * @returns `undefined` if it may read any path. A Dockerfile that names none probably relies on the triggers of its base image.
 * @throws {Error} If the Dockerfile is invalid.
 */
export function contextSources(dockerfile: string): string[] | undefined {
  const sources = parseDockerfile(dockerfile).flatMap(sourcesOf);
  if (sources.length === 0 || sources.some((source) => NEEDS_EXPANSION.test(source))) return undefined;
  const paths = sources.map((source) => posix.resolve('/', source).slice(1));
  return paths.includes('') ? undefined : paths;
}

function sourcesOf(instruction: Instruction): string[] {
  const { keyword, flags, args, location, heredocs } = instruction;
  if (keyword === 'ONBUILD') return sourcesOf(parseTrigger(argsWithHeredocs(instruction), location));
  if (keyword === 'RUN') return flags.flatMap(({ name, value }) => (name === 'mount' ? mountedPaths(value) : []));
  if (keyword !== 'COPY' && keyword !== 'ADD') return [];
  if (flags.some(({ name, value }) => name === 'from' && value !== '')) return [];
  const words = parseJsonList(args) ?? splitArguments(instruction).map((word) => word.replace(/^"(.*)"$/, '$1'));
  return words.slice(0, -1).filter((source) => !heredocs.some(({ word }) => word === source));
}

function mountedPaths(options: string): string[] {
  if (/(^|,)type=(cache|secret|ssh|tmpfs)(,|$)/.test(options)) return [];
  if (NEEDS_EXPANSION.test(options)) return [WHOLE_CONTEXT];
  // The target is irrelevant, but it must not resolve to the root.
  const mount = parseMount(options, '/work');
  return mount.kind === 'bind' && mount.content.from === undefined ? [mount.content.path] : [];
}
