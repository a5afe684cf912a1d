// Parses Dockerfiles with dockerfile-ast, and rejects what the builder does not support before any step runs.
import { DockerfileParser, ModifiableInstruction } from 'dockerfile-ast';
import { parseJsonList, splitRawWords } from '../../../images/index.ts';
import { buildError } from './errors.ts';

/** The instructions and their flags. `parseHealthcheck` reads the flags of `HEALTHCHECK`. */
const FLAGS = {
  ADD: ['chown', 'chmod'],
  ARG: [],
  CMD: [],
  COPY: ['chown', 'chmod', 'from'],
  ENTRYPOINT: [],
  ENV: [],
  EXPOSE: [],
  FROM: ['platform'],
  HEALTHCHECK: [],
  LABEL: [],
  MAINTAINER: [],
  ONBUILD: [],
  RUN: ['mount'],
  SHELL: [],
  STOPSIGNAL: [],
  USER: [],
  VOLUME: [],
  WORKDIR: [],
} as const satisfies Record<string, readonly string[]>;

export type Keyword = keyof typeof FLAGS;

/** The rest of the file is parsed again after each instruction with a here-document. */
const MAX_HEREDOCS = 100;
/** A word that starts a here-document, such as `<<EOF` or `3<<-"EOF"`. */
const HEREDOC_START = /^\d*<<(-?)(["']?)([^<"'\s]+)\2$/;

export interface Heredoc {
  /** The word of the instruction that refers to the document. */
  readonly word: string;
  readonly name: string;
  /** The text, without leading tabs after `<<-`. */
  readonly content: string;
  /** The lines as they were written, including the one with the delimiter. */
  readonly source: string;
  /** A quoted delimiter turns off the expansion of variables. */
  readonly isQuoted: boolean;
}

export interface Instruction {
  readonly keyword: Keyword;
  /** The instruction on one line, without its here-documents. */
  readonly text: string;
  readonly flags: ReadonlyArray<{ readonly name: string; readonly value: string }>;
  /** What follows the flags. Its quotes and variables are not resolved. */
  readonly args: string;
  readonly heredocs: readonly Heredoc[];
  readonly escapeCharacter: string;
}

/** @throws {RucheError} `build-failed` for a syntax error, and `build-unsupported` for a flag that needs BuildKit. */
export function parseDockerfile(dockerfile: string): Instruction[] {
  let lines = dockerfile.replace(/^\uFEFF/, '').split(/\r?\n/);
  let parsed = parseLines(lines);
  const escapeCharacter = parsed.getEscapeCharacter();
  const instructions: Instruction[] = [];
  for (let heredocCount = 0; heredocCount <= MAX_HEREDOCS; heredocCount++) {
    let rest: string[] | undefined;
    for (const node of parsed.getInstructions()) {
      const { start, end } = node.getRange();
      const text = joinLines(lines.slice(start.line, end.line + 1), escapeCharacter);
      const instruction = parseInstruction(text, escapeCharacter);
      const { heredocs, nextLine } = readHeredocs(instruction, lines, end.line + 1);
      instructions.push({ ...instruction, heredocs });
      if (heredocs.length === 0) continue;
      rest = lines.slice(nextLine);
      break;
    }
    if (rest === undefined) return instructions;
    lines = [`# escape=${escapeCharacter}`, '', ...rest];
    parsed = parseLines(lines);
  }
  throw syntaxError(`the Dockerfile has more than ${MAX_HEREDOCS} instructions with here-documents`);
}

/** Parses an `ONBUILD` trigger. A base image's triggers are untrusted, and they pass the same checks as the Dockerfile. */
export function parseTrigger(trigger: string): Instruction {
  const [instruction, ...others] = parseDockerfile(trigger);
  if (instruction === undefined || others.length > 0)
    throw syntaxError(`the ONBUILD trigger ${JSON.stringify(trigger)} must be a single instruction`);
  if (['FROM', 'MAINTAINER', 'ONBUILD'].includes(instruction.keyword))
    throw syntaxError(`${instruction.keyword} isn't allowed as an ONBUILD trigger`);
  return instruction;
}

/** Returns the arguments of an instruction, followed by its here-documents as they were written. */
export function argsWithHeredocs({ args, heredocs }: Instruction): string {
  return [args, ...heredocs.map(({ source }) => source)].join('\n');
}

/**
 * Hides two things from the library. It finds here-documents inside quotes and then swallows the rest of the file, and it continues a
 * line that ends in an escaped escape character.
 */
function parseLines(lines: readonly string[]) {
  return DockerfileParser.parse(lines.join('\n').replaceAll(/<<|\\\\|``/g, '__'));
}

/** Joins continued lines. The library's own result keeps comments that are between quotes, which Docker removes. */
function joinLines(lines: readonly string[], escapeCharacter: string): string {
  const withoutEscape = (line: string) => {
    const trimmed = line.trimEnd();
    const isContinued = trimmed.replaceAll(escapeCharacter.repeat(2), '__').endsWith(escapeCharacter);
    return isContinued ? trimmed.slice(0, -1) : line;
  };
  const isCode = (line: string) => line.trim() !== '' && !line.trimStart().startsWith('#');
  return lines.filter(isCode).map(withoutEscape).join('').trim();
}

function parseInstruction(text: string, escapeCharacter: string): Instruction {
  const [word = ''] = text.split(/\s/, 1);
  const keyword = word.toUpperCase();
  if (!isKeyword(keyword)) throw syntaxError(`Unknown instruction: "${keyword}" in the line "${text}"`);
  const [node] = parseLines([text]).getInstructions();
  const flags: Array<{ name: string; value: string }> = [];
  let args = text.slice(word.length).trim();
  for (const flag of node instanceof ModifiableInstruction && keyword !== 'HEALTHCHECK' ? node.getFlags() : []) {
    if (!args.startsWith(flag.toString())) break;
    const name = flag.getName();
    const value = flag.getValue();
    const known: readonly string[] = FLAGS[keyword];
    if (!known.includes(name)) throw buildError('build-unsupported', { what: `${keyword} --${name}` });
    if (value === null) throw syntaxError(`${text}: the flag --${name} needs a value`);
    if (name !== 'mount' && flags.some((other) => other.name === name))
      throw syntaxError(`${text}: the flag --${name} is repeated`);
    flags.push({ name, value });
    args = args.slice(flag.toString().length).trimStart();
  }
  if (args.startsWith('--') && keyword !== 'HEALTHCHECK') throw syntaxError(`${text}: unknown flag`);
  if (args === '' && keyword !== 'CMD' && keyword !== 'ENTRYPOINT')
    throw syntaxError(`${keyword} requires at least one argument`);
  return { keyword, text, flags, args, heredocs: [], escapeCharacter };
}

/** Reads the here-documents of an instruction, which start at the index `firstLine`. */
function readHeredocs({ keyword, args, text }: Instruction, lines: readonly string[], firstLine: number) {
  const heredocs: Heredoc[] = [];
  let nextLine = firstLine;
  const mayHaveHeredocs = /^(RUN|COPY|ADD)\b/i.test(keyword === 'ONBUILD' ? args : keyword) && args.includes('<<');
  for (const word of mayHaveHeredocs && parseJsonList(args) === undefined ? splitRawWords(args) : []) {
    const [, dash, quote, name] = HEREDOC_START.exec(word) ?? [];
    if (name === undefined) continue;
    const strip = (line: string) => (dash === '-' ? line.replace(/^\t+/, '') : line);
    const length = lines.slice(nextLine).findIndex((line) => strip(line) === name);
    // In a shell command, the word may be something else, as in $(( 1 <<n )).
    if (length < 0 && args.includes('((')) continue;
    if (length < 0) throw syntaxError(`${text}: the here-document is not terminated by a line with ${name}`);
    const source = lines.slice(nextLine, nextLine + length + 1);
    const content = source.slice(0, -1).map((line) => `${strip(line)}\n`);
    heredocs.push({ word, name, content: content.join(''), source: source.join('\n'), isQuoted: quote !== '' });
    nextLine += source.length;
  }
  return { heredocs, nextLine };
}

function isKeyword(word: string): word is Keyword {
  return Object.hasOwn(FLAGS, word);
}

function syntaxError(reason: string): Error {
  return buildError('build-failed', { reason });
}
