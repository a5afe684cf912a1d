// Resolves the images that a Dockerfile needs. buildah interprets the file and reports most syntax errors.
import { messageOf } from '../../../base/index.ts';
import { computeDigest, shortId } from '../images/digest.ts';
import { hostPlatform, platformName } from '../images/documents/platform.ts';
import { expand, splitWords } from '../images/operations/shell-words.ts';
import { buildError } from './errors.ts';
import type { BuildOptions } from './options.ts';

/** An image in a `FROM` or `COPY --from` instruction. */
export interface BaseImage {
  readonly name: string;
  /** The value of `--platform`, or an empty string. */
  readonly platform: string;
}

const INSTRUCTIONS =
  'ADD ARG CMD COPY ENTRYPOINT ENV EXPOSE FROM HEALTHCHECK LABEL MAINTAINER ONBUILD RUN SHELL STOPSIGNAL USER VOLUME WORKDIR'.split(
    ' ',
  );
const BACKTICK_DIRECTIVE = /^(?:#[^=\r\n]*=.*\r?\n)*#\s*escape\s*=\s*`/i;

/**
 * Returns the stages up to `target`, with each image replaced by the name that `provide` returns for it.
 *
 * @throws {RucheError} If the file has a feature that needs BuildKit, or if `provide` fails.
 */
export async function resolveImages(
  dockerfile: string,
  { args, target }: Pick<BuildOptions, 'args' | 'target'>,
  provide: (image: BaseImage) => Promise<string>,
): Promise<string> {
  const variables = platformVariables();
  const stages: string[] = [];
  const resolve = async (text: string, platform = '') => {
    const name = expand(text, variables);
    if (name === '') throw new Error('the image name is empty');
    const stage = ['scratch', ...stages].find((other) => other === name.toLowerCase());
    return stage ?? (await provide({ name, platform: expand(platform, variables) }));
  };
  const rewrite = async (instruction: string, flags: string, rest: string) => {
    const source = /--from=(?!\d+\s)(\S+)/.exec(flags)?.[1];
    if (instruction === 'COPY' && source !== undefined)
      return `COPY ${flags.replace(/--from=\S+/, `--from=${await resolve(source)}`)}${rest}`;
    if (instruction === 'ARG' && stages.length === 0) declareArguments(rest, args, variables);
    if (instruction !== 'FROM') return undefined;
    const [image = '', ...alias] = rest.split(/\s+/);
    const resolved = await resolve(image, /--platform=(\S+)/.exec(flags)?.[1]);
    // Docker ignores the case of stage names, but buildah does not.
    if (alias[1] !== undefined) alias[1] = alias[1].toLowerCase();
    stages.push(alias[1] ?? '');
    return ['FROM', flags + resolved, ...alias].join(' ');
  };
  const cacheKeys = new CacheKeys(args);
  const lines = logicalLines(dockerfile);
  const output = BACKTICK_DIRECTIVE.test(dockerfile) ? ['# escape=`'] : [];
  for (const line of lines) {
    const [, keyword = '', flags = '', rest = ''] = /^(\S*)\s*((?:--\S+\s+)*)(.*)$/s.exec(line) ?? [];
    const instruction = keyword.toUpperCase();
    if (instruction === 'FROM' && target !== '' && stages.at(-1) === target) break;
    rejectUnknownInstruction(instruction, line);
    rejectRunFlags(instruction, flags, rest);
    const delimiter = /<<-?["']?(\w+)/.exec(rest)?.[1];
    if (delimiter !== undefined && (rest.startsWith('<<') || lines.includes(delimiter)))
      throw buildError('build-unsupported', { what: 'a here-document' });
    try {
      output.push(...cacheKeys.stepsBefore(instruction, flags, rest));
      output.push((await rewrite(instruction, flags, rest)) ?? line);
    } catch (cause) {
      throw buildError('build-failed', { reason: `${line}: ${messageOf(cause)}`, cause });
    }
  }
  return output.join('\n');
}

/**
 * Works around the cache of buildah 1.28, which ignores `--chown`, `--chmod`, and the values of arguments outside of `RUN`.
 * It does compare the names of arguments, so an affected step is preceded by an argument whose name contains a hash.
 */
class CacheKeys {
  readonly #args: BuildOptions['args'];
  /** A hash of everything that the value of each declared argument depends on. */
  readonly #hashes = new Map<string, string>();

  constructor(args: BuildOptions['args']) {
    this.#args = args;
  }

  /** Returns the instructions to insert before this one. Call it for each instruction in order. */
  stepsBefore(instruction: string, flags: string, rest: string): string[] {
    const text = flags + rest;
    const used = [...text.matchAll(/\$\{?(\w+)/g)].flatMap(([, name = '']) => this.#hashes.get(name) ?? []);
    const hash = (...more: unknown[]) => shortId(computeDigest(Buffer.from(JSON.stringify([text, used, more]))));
    if (instruction === 'ARG')
      for (const [name] of rest.matchAll(/(?<=^|\s)\w+/g))
        this.#hashes.set(name, hash(this.#args[name], this.#hashes.get(name)));
    if (['ARG', 'FROM', 'RUN', 'CMD', 'ENTRYPOINT'].includes(instruction)) return [];
    return used.length > 0 || /--ch(own|mod)/.test(flags) ? [`ARG RUCHE_CACHE_${hash()}=1`] : [];
  }
}

function declareArguments(text: string, args: BuildOptions['args'], variables: Map<string, string>): void {
  for (const word of splitWords(text, variables)) {
    const [name = '', fallback] = word.split(/=(.*)/s);
    variables.set(name, args[name] ?? fallback ?? variables.get(name) ?? '');
  }
}

/** buildah would run the earlier steps first, and then print its internal state. */
function rejectUnknownInstruction(instruction: string, line: string): void {
  if (line !== '' && !INSTRUCTIONS.includes(instruction))
    throw buildError('build-failed', { reason: `Unknown instruction: "${instruction}" in the line "${line}"` });
}

/** The mounts of Debian 12's buildah can reach the host's files (CVE-2024-1753). */
function rejectRunFlags(instruction: string, flags: string, rest: string): void {
  if (/^(ONBUILD +)?RUN\s+(--\S+\s+)*--mount/i.test(`${instruction} ${flags}${rest}`))
    throw buildError('build-unsupported', { what: 'RUN --mount' });
  if (instruction === 'RUN' && flags !== '') throw buildError('build-unsupported', { what: `RUN ${flags.trim()}` });
}

/** Rejects an image whose `ONBUILD` triggers would run with flags, such as `RUN --mount`. */
export function rejectUnsafeTriggers(name: string, triggers: readonly string[]): void {
  // buildah parses a trigger as a Dockerfile, so it can have several lines and its own escape character.
  const unsafe = triggers.find((trigger) => /[\r\n]|^\s*RUN\s+--/i.test(trigger));
  if (unsafe !== undefined) throw buildError('build-unsupported', { what: `the trigger "${unsafe}" of ${name}` });
}

/** Removes comments and joins continued lines. */
function logicalLines(dockerfile: string): string[] {
  return dockerfile
    .split(/\r?\n/)
    .filter((line) => !/^\s*(#|$)/.test(line))
    .join('\n')
    .replace(BACKTICK_DIRECTIVE.test(dockerfile) ? /`[ \t]*\n/g : /\\[ \t]*\n/g, '')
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
