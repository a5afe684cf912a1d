import { expand, parseJsonList } from '../operations/shell-words.ts';
import { BuildArguments } from './arguments.ts';
import { failureAt } from './errors.ts';
import {
  argsWithHeredocs,
  type Instruction,
  parseDockerfile,
  parseTrigger,
  splitArguments,
  splitStages,
} from './parser.ts';

/** A URL or a Git address has a colon, and a variable can stand for either. */
const MAY_BE_REMOTE = /[:$]/;

/**
 * Lists the images that the stages of a Dockerfile read, without looking any of them up.
 *
 * @param args The build arguments. They override the predefined ones, which describe this machine.
 * @throws {Error} If the Dockerfile is invalid, or if it may have another source than these images and its context.
 */
export function sourceImages(dockerfile: string, args: Readonly<Record<string, string>>, target = ''): string[] {
  const { globals, stages } = splitStages(parseDockerfile(dockerfile));
  const values = new BuildArguments(args, target);
  for (const instruction of globals) values.declare(instruction, values.global);
  const images = new Set<string>();
  const earlierStages = new Set(['scratch']);
  for (const [index, { from, image, name, instructions }] of stages.entries()) {
    const sources = [expand(image, values.global, from.escapeCharacter), ...instructions.flatMap(sourcesOf)];
    for (const source of sources) if (!earlierStages.has(source.toLowerCase())) images.add(source);
    earlierStages.add(name).add(String(index));
  }
  return [...images];
}

/** Returns the stages and images that an instruction copies from or mounts. */
function sourcesOf(instruction: Instruction): string[] {
  const { keyword, flags, location, escapeCharacter } = instruction;
  if (keyword === 'ONBUILD') return sourcesOf(parseTrigger(argsWithHeredocs(instruction), location));
  if (keyword === 'ADD' && mayDownload(instruction)) throw failureAt(instruction, 'its source may be a URL');
  const sources = flags.flatMap(({ name, value }) => {
    if (name === 'mount') return /(?:^|[,"'])from=["']?([^,"']+)/i.exec(value)?.[1] ?? [];
    return name === 'from' ? value : [];
  });
  // The value can come from the environment of a base image.
  if (sources.some((source) => source.includes('$'))) throw failureAt(instruction, 'its source has a variable');
  return sources.map((source) => expand(source, new Map(), escapeCharacter));
}

/** A download with a checksum does not count, because the Dockerfile determines its content. */
function mayDownload(instruction: Instruction): boolean {
  if (instruction.flags.some(({ name }) => name === 'checksum')) return false;
  const paths = parseJsonList(instruction.args) ?? splitArguments(instruction);
  return paths.slice(0, -1).some((path) => MAY_BE_REMOTE.test(path));
}
