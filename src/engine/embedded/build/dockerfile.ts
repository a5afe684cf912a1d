// Finds the images that a Dockerfile needs. buildah interprets the file and reports its syntax errors.
import { messageOf } from '../../../base/index.ts';
import { hostPlatform, platformName } from '../images/documents/platform.ts';
import { expand, splitWords } from '../images/operations/shell-words.ts';
import { buildError } from './errors.ts';
import type { BuildOptions } from './options.ts';

/** An image in a `FROM` or `COPY --from` instruction. */
export interface BaseImage {
  /** The name as it is written, which may contain variables. */
  readonly text: string;
  readonly name: string;
  /** The value of `--platform`, or an empty string. */
  readonly platform: string;
}

/** Returns the images that the stages up to `target` use. Throws if the file has a feature that needs BuildKit. */
export function findBaseImages(
  dockerfile: string,
  { args, target }: Pick<BuildOptions, 'args' | 'target'>,
): BaseImage[] {
  const variables = platformVariables();
  const stages: string[] = [];
  const images = new Map<string, BaseImage>();
  const add = (text: string, platform = '') => {
    const name = expand(text, variables);
    if (name !== 'scratch' && !stages.includes(name))
      images.set(text, { text, name, platform: expand(platform, variables) });
  };
  const lines = logicalLines(dockerfile);
  for (const line of lines) {
    const [, keyword = '', flags = '', rest = ''] = /^(\S*)\s*((?:--\S+\s+)*)(.*)$/s.exec(line) ?? [];
    const instruction = keyword.toUpperCase();
    if (instruction === 'FROM' && target !== '' && stages.at(-1) === target) break;
    rejectRunFlags(instruction, flags, rest);
    const delimiter = /<<-?["']?(\w+)/.exec(rest)?.[1];
    if (delimiter !== undefined && (rest.startsWith('<<') || lines.includes(delimiter)))
      throw buildError('build-unsupported', { what: 'a here-document' });
    try {
      const source = /--from=(?!\d+\s)(\S+)/.exec(flags)?.[1];
      if (instruction === 'COPY' && source !== undefined) add(source);
      if (instruction === 'ARG' && stages.length === 0) declareArguments(rest, args, variables);
      if (instruction !== 'FROM') continue;
      const [image = '', , stage = ''] = rest.split(/\s+/);
      if (expand(image, variables) === '') throw new Error('the image name is empty');
      add(image, /--platform=(\S+)/.exec(flags)?.[1]);
      stages.push(stage);
    } catch (cause) {
      throw buildError('build-failed', { reason: `${line}: ${messageOf(cause)}`, cause });
    }
  }
  return [...images.values()];
}

function declareArguments(text: string, args: BuildOptions['args'], variables: Map<string, string>): void {
  for (const word of splitWords(text, variables)) {
    const [name = '', fallback] = word.split(/=(.*)/s);
    variables.set(name, args[name] ?? fallback ?? variables.get(name) ?? '');
  }
}

/** The mounts of Debian 12's buildah can reach the host's files (CVE-2024-1753). */
function rejectRunFlags(instruction: string, flags: string, rest: string): void {
  if (/^(ONBUILD +)?RUN\s+(--\S+\s+)*--mount/i.test(`${instruction} ${flags}${rest}`))
    throw buildError('build-unsupported', { what: 'RUN --mount' });
  if (instruction === 'RUN' && flags !== '') throw buildError('build-unsupported', { what: `RUN ${flags.trim()}` });
}

/** Removes comments and joins continued lines. */
function logicalLines(dockerfile: string): string[] {
  const usesBacktick = /^(?:#.*=.*\r?\n)*#\s*escape\s*=\s*`/i.test(dockerfile);
  return dockerfile
    .split(/\r?\n/)
    .filter((line) => !/^\s*(#|$)/.test(line))
    .join('\n')
    .replace(usesBacktick ? /`[ \t]*\n/g : /\\[ \t]*\n/g, '')
    .split('\n')
    .map((line) => line.trim());
}

function platformVariables(): Map<string, string> {
  const host = hostPlatform();
  const values = Object.entries({ PLATFORM: platformName(host), OS: host.os, ARCH: host.architecture });
  return new Map(
    ['BUILD', 'TARGET'].flatMap((prefix) => values.map(([name, value]) => [prefix + name, value] as const)),
  );
}
