// Parses Dockerfiles with dockerfile-ast.
import { DockerfileParser } from 'dockerfile-ast';
import { parseJsonList, splitRawWords } from '../operations/shell-words.ts';
import { buildError, failureAt } from './errors.ts';

/** The instructions and their flags. `parseHealthcheck` reads the flags of `HEALTHCHECK`. */
const FLAGS = {
  ADD: ['chown', 'chmod', 'link', 'exclude', 'checksum', 'unpack', 'keep-git-dir'],
  ARG: [],
  CMD: [],
  COPY: ['chown', 'chmod', 'link', 'exclude', 'from', 'parents'],
  ENTRYPOINT: [],
  ENV: [],
  EXPOSE: [],
  FROM: ['platform'],
  HEALTHCHECK: [],
  LABEL: [],
  MAINTAINER: [],
  ONBUILD: [],
  RUN: ['mount', 'network', 'security', 'device'],
  SHELL: [],
  STOPSIGNAL: [],
  USER: [],
  VOLUME: [],
  WORKDIR: [],
} as const satisfies Record<string, readonly string[]>;

export type Keyword = keyof typeof FLAGS;

const BOOLEAN_FLAGS = ['link', 'parents', 'unpack', 'keep-git-dir'];
const REPEATABLE_FLAGS = ['mount', 'exclude', 'device'];
/** The images of the standard Dockerfile syntax, in any registry. */
const STANDARD_FRONTEND = /(^|\/)docker\/dockerfile(-upstream)?([:@\s]|$)/;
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
  /** Tells users where the instruction is, such as `line 3`. */
  readonly location: string;
  readonly flags: ReadonlyArray<{ readonly name: string; readonly value: string }>;
  /** What follows the flags. Its quotes and variables are not resolved. */
  readonly args: string;
  readonly heredocs: readonly Heredoc[];
  readonly escapeCharacter: string;
}

export interface StageSource {
  readonly from: Instruction;
  readonly image: string;
  /** The lowercase name, or an empty string. */
  readonly name: string;
  readonly instructions: Instruction[];
}

/**
 * @param fixedLocation Replaces the line numbers.
 * @throws {RucheError} `build-failed` for a syntax error or an unknown flag.
 */
export function parseDockerfile(dockerfile: string, fixedLocation?: string): Instruction[] {
  let lines = dockerfile.replace(/^\uFEFF/, '').split(/\r?\n/);
  const lineCount = lines.length;
  checkFrontend(lines);
  let parsed = parseLines(lines);
  const escapeCharacter = parsed.getEscapeCharacter();
  const instructions: Instruction[] = [];
  for (let heredocCount = 0; heredocCount <= MAX_HEREDOCS; heredocCount++) {
    let rest: string[] | undefined;
    for (const node of parsed.getInstructions()) {
      const { start, end } = node.getRange();
      const text = joinLines(lines.slice(start.line, end.line + 1), escapeCharacter);
      const location = fixedLocation ?? `line ${lineCount - lines.length + start.line + 1}`;
      const instruction = parseInstruction(text, location, escapeCharacter);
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
  const reason = `the Dockerfile has more than ${MAX_HEREDOCS} instructions with here-documents`;
  throw buildError('build-failed', { reason });
}

/** Another frontend can give the file any meaning. */
function checkFrontend(lines: readonly string[]): void {
  for (const [index, text] of lines.entries()) {
    const [, name, value = ''] = /^\s*#\s*(syntax|escape|check)\s*=\s*(\S.*)/i.exec(text) ?? [];
    if (name === undefined) return;
    if (name.toLowerCase() === 'syntax' && !STANDARD_FRONTEND.test(value))
      throw failureAt(
        { text, location: `line ${index + 1}` },
        buildError('build-unsupported', { what: 'a custom frontend' }),
      );
  }
}

/** Groups instructions by stage. `globals` are the arguments before the first one. */
export function splitStages(instructions: readonly Instruction[]): { globals: Instruction[]; stages: StageSource[] } {
  const globals: Instruction[] = [];
  const stages: StageSource[] = [];
  for (const instruction of instructions) {
    const { keyword, args, location } = instruction;
    if (keyword === 'ONBUILD') parseTrigger(argsWithHeredocs(instruction), location);
    if (keyword !== 'FROM') {
      if (stages.length === 0 && keyword !== 'ARG') throw failureAt(instruction, 'only ARG can precede the first FROM');
      (stages.at(-1)?.instructions ?? globals).push(instruction);
      continue;
    }
    const [, image, alias = ''] = /^(\S+)(?:\s+as\s+([a-z][\w.-]*))?$/i.exec(args) ?? [];
    if (image === undefined)
      throw failureAt(instruction, 'expected FROM IMAGE [AS NAME], with a name that starts with a letter');
    stages.push({ from: instruction, image, name: alias.toLowerCase(), instructions: [] });
  }
  return { globals, stages };
}

/** Splits arguments into raw words. The start of a here-document is one word, even if it is written as `<< EOF`. */
export function splitArguments({ args, escapeCharacter }: Instruction): string[] {
  const words: string[] = [];
  for (const word of splitRawWords(args, escapeCharacter)) {
    const operator = /^\d*<<-?$/.test(words.at(-1) ?? '') ? words.pop() : '';
    words.push(`${operator}${word}`);
  }
  return words;
}

/** Parses an `ONBUILD` trigger. A base image's triggers are untrusted, and they pass the same checks as the Dockerfile. */
export function parseTrigger(trigger: string, location: string): Instruction {
  const [instruction, ...others] = parseDockerfile(trigger, location);
  if (instruction === undefined || others.length > 0)
    throw failureAt({ text: JSON.stringify(trigger), location }, 'an ONBUILD trigger must be a single instruction');
  if (['FROM', 'MAINTAINER', 'ONBUILD'].includes(instruction.keyword))
    throw failureAt(instruction, `${instruction.keyword} isn't allowed as an ONBUILD trigger`);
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

function parseInstruction(text: string, location: string, escapeCharacter: string): Instruction {
  const fail = (reason: string | Error) => failureAt({ text, location }, reason);
  const [first = ''] = text.split(/\s/, 1);
  const keyword = first.toUpperCase();
  if (!isKeyword(keyword)) throw fail(`unknown instruction: ${keyword}`);
  const known: readonly string[] = FLAGS[keyword];
  const flags: Array<{ name: string; value: string }> = [];
  let args = text.slice(first.length).trim();
  for (const word of keyword === 'HEALTHCHECK' ? [] : splitRawWords(args, escapeCharacter)) {
    if (!word.startsWith('--')) break;
    args = args.slice(word.length).trimStart();
    if (word === '--') break;
    const [name = '', value] = word.slice(2).split(/=(.*)/s);
    if (!known.includes(name)) throw fail(buildError('build-unsupported', { what: `${keyword} --${name}` }));
    if (value === undefined && !BOOLEAN_FLAGS.includes(name)) throw fail(`the flag --${name} needs a value`);
    if (!REPEATABLE_FLAGS.includes(name) && flags.some((other) => other.name === name))
      throw fail(`the flag --${name} is repeated`);
    flags.push({ name, value: value ?? 'true' });
  }
  if (args === '' && keyword !== 'CMD' && keyword !== 'ENTRYPOINT')
    throw fail(`${keyword} requires at least one argument`);
  return { keyword, text, location, flags, args, heredocs: [], escapeCharacter };
}

/** Reads the here-documents of an instruction, which start at the index `firstLine`. */
function readHeredocs(instruction: Instruction, lines: readonly string[], firstLine: number) {
  const { keyword, args } = instruction;
  const heredocs: Heredoc[] = [];
  let nextLine = firstLine;
  const mayHaveHeredocs = /^(RUN|COPY|ADD)\b/i.test(keyword === 'ONBUILD' ? args : keyword) && args.includes('<<');
  for (const word of mayHaveHeredocs && parseJsonList(args) === undefined ? splitArguments(instruction) : []) {
    const [, dash, quote, name] = HEREDOC_START.exec(word) ?? [];
    if (name === undefined) continue;
    const strip = (line: string) => (dash === '-' ? line.replace(/^\t+/, '') : line);
    const length = lines.slice(nextLine).findIndex((line) => strip(line) === name);
    // In a shell command, the word may be something else, as in $(( 1 <<n )).
    if (length < 0 && args.includes('((')) continue;
    if (length < 0) throw failureAt(instruction, `the here-document is not terminated by a line with ${name}`);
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
