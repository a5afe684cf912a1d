import type { RucheError } from '../base/index.ts';
import type { TemplateBudget } from './budget.ts';
import { goTemplateError } from './errors.ts';

/** A token inside an action. `at` is its character offset from the start of the template. */
export interface Token {
  readonly kind: 'field' | 'dot' | 'word' | 'string' | 'number' | '(' | ')' | '|';
  readonly text: string;
  readonly at: number;
}

/** A template is a sequence of segments, each of which is literal text or an action. */
export type Segment =
  | { readonly kind: 'text'; readonly text: string }
  | { readonly kind: 'action'; readonly tokens: readonly Token[]; readonly line: number };

/** Large enough for the largest config. */
const MAX_TEMPLATE_CHARACTERS = 1024 * 1024;

/** Creates an error in the format of Go's template package. Swarm names its template `expansion`. */
export function templateError(line: number, reason: string): RucheError {
  return goTemplateError('template-invalid', { reason: `template: expansion:${line}: ${reason}` });
}

const TOKEN_PATTERN =
  /\s+|(?<field>\.[\p{L}_][\p{L}\p{N}_]*)|(?<word>[\p{L}_$][\p{L}\p{N}_]*)|(?<number>[+-]?\d+(?:\.\d+)?)|(?<string>"(?:[^"\\\n]|\\.)*"|`[^`]*`)|(?<sign>[().|])/uy;

/** Splits a template into segments. The trim markers `{{-` and `-}}` remove the adjacent whitespace. */
export function lexTemplate(text: string, budget: TemplateBudget): readonly Segment[] {
  if (text.length > MAX_TEMPLATE_CHARACTERS)
    throw templateError(1, `the template exceeds ${MAX_TEMPLATE_CHARACTERS} characters`);
  const segments: Segment[] = [];
  let at = 0;
  let trimsNext = false;
  let [line, countedTo] = [1, 0];
  for (;;) {
    const open = text.indexOf('{{', at);
    const end = open === -1 ? text.length : open;
    const trimsBefore = /^\{\{-\s/.test(text.slice(open, open + 4)) && open !== -1;
    const plain = trimmed(text.slice(at, end), trimsNext, trimsBefore);
    if (plain !== '') segments.push({ kind: 'text', text: plain });
    if (open === -1) return segments;
    const action = readAction(text, open + (trimsBefore ? 3 : 2), budget);
    line += text.slice(countedTo, open).split('\n').length - 1;
    countedTo = open;
    if (action.tokens !== undefined) segments.push({ kind: 'action', tokens: action.tokens, line });
    at = action.end;
    trimsNext = action.trimsAfter;
  }
}

function trimmed(text: string, start: boolean, end: boolean): string {
  const front = start ? text.trimStart() : text;
  return end ? front.trimEnd() : front;
}

interface Action {
  /** `undefined` if the action is a comment. */
  readonly tokens: readonly Token[] | undefined;
  readonly end: number;
  readonly trimsAfter: boolean;
}

function readAction(text: string, start: number, budget: TemplateBudget): Action {
  budget.spendWord();
  const comment = /\s*\/\*[\s\S]*?\*\/\s*(-?)\}\}/y;
  comment.lastIndex = start;
  const skipped = comment.exec(text);
  if (skipped !== null) return { tokens: undefined, end: comment.lastIndex, trimsAfter: skipped[1] === '-' };
  const tokens: Token[] = [];
  let at = start;
  for (;;) {
    if (text.startsWith('}}', at)) return { tokens, end: at + 2, trimsAfter: false };
    if (/^\s-\}\}/.test(text.slice(at, at + 4))) return { tokens, end: at + 4, trimsAfter: true };
    budget.spendWord();
    TOKEN_PATTERN.lastIndex = at;
    const match = TOKEN_PATTERN.exec(text);
    if (match === null) throw actionSyntaxError(text, at);
    const token = toToken(match, at);
    if (token !== undefined) tokens.push(token);
    // The whitespace before a closing `-}}` is part of the trim marker.
    at =
      token === undefined && /^-\}\}/.test(text.slice(TOKEN_PATTERN.lastIndex))
        ? TOKEN_PATTERN.lastIndex - 1
        : TOKEN_PATTERN.lastIndex;
  }
}

function toToken(match: RegExpExecArray, at: number): Token | undefined {
  const { field, word, number, string, sign } = match.groups ?? {};
  if (field !== undefined) return { kind: 'field', text: field.slice(1), at };
  if (word !== undefined) return { kind: 'word', text: word, at };
  if (number !== undefined) return { kind: 'number', text: number, at };
  if (string !== undefined) return { kind: 'string', text: string, at };
  if (sign === '.') return { kind: 'dot', text: '.', at };
  return sign === '(' || sign === ')' || sign === '|' ? { kind: sign, text: sign, at } : undefined;
}

function actionSyntaxError(text: string, at: number): RucheError {
  const line = lineNumberAt(text, at);
  const character = text.at(at);
  if (character === undefined) return templateError(line, 'unclosed action');
  if (character === '"') return templateError(line, 'unterminated quoted string');
  if (character === '`') return templateError(line, 'unterminated raw quoted string');
  const code = character.charCodeAt(0).toString(16).toUpperCase().padStart(4, '0');
  return templateError(line, `unexpected bad character U+${code} '${character}' in command`);
}

/** Returns the 1-based line number of an offset in a string. */
export function lineNumberAt(text: string, at: number): number {
  return text.slice(0, at).split('\n').length;
}
