import type { TemplateBudget } from './budget.ts';
import { lexTemplate, lineNumberAt, type Segment, type Token, templateError } from './lex.ts';

export type TemplateNode =
  | { readonly kind: 'text'; readonly text: string }
  | { readonly kind: 'output'; readonly pipe: Pipe }
  | {
      readonly kind: 'if' | 'with';
      readonly pipe: Pipe;
      readonly then: readonly TemplateNode[];
      readonly otherwise: readonly TemplateNode[];
    };

/** A pipeline of commands. Each command receives the result of the previous one as its last argument. */
export type Pipe = ReadonlyArray<readonly Operand[]>;

export type Operand =
  /** A field chain. `names` are resolved in order, starting from the dot or from the result of `base`. */
  | {
      readonly kind: 'fields';
      readonly base?: Pipe;
      readonly names: readonly string[];
      readonly at: number;
      readonly source: string;
    }
  | { readonly kind: 'literal'; readonly value: string | number | boolean }
  | { readonly kind: 'function'; readonly name: string; readonly at: number };

/** Go template keywords that container specs rarely need. They are rejected with an error that names them. */
const unsupported = new Set(['range', 'define', 'template', 'block', 'break', 'continue', 'nil', 'call']);

/** Limits on nesting, because the parser is recursive. Each `if`, `with` and `else if` is one branch level. */
const MAX_PARENTHESES = 32;
const MAX_BRANCHES = 500;

/** Parses a Go text/template string. `functions` lists the functions that the template may call. */
export function parseTemplate(
  text: string,
  functions: ReadonlySet<string>,
  budget: TemplateBudget,
): readonly TemplateNode[] {
  return new Parser(text, functions, budget).parse();
}

class Parser {
  readonly #text: string;
  readonly #functions: ReadonlySet<string>;
  readonly #segments: readonly Segment[];
  #next = 0;

  constructor(text: string, functions: ReadonlySet<string>, budget: TemplateBudget) {
    this.#text = text;
    this.#functions = functions;
    this.#segments = lexTemplate(text, budget);
  }

  parse(): readonly TemplateNode[] {
    const { nodes, terminator } = this.#list(0);
    if (terminator !== undefined) throw templateError(terminator.line, `unexpected {{${terminator.word}}}`);
    return nodes;
  }

  /** Parses nodes until the end of the template, or until an `end` or `else` action. */
  #list(depth: number): {
    readonly nodes: readonly TemplateNode[];
    readonly terminator?: { readonly word: string; readonly line: number; readonly rest: readonly Token[] };
  } {
    const nodes: TemplateNode[] = [];
    for (;;) {
      const segment = this.#segments[this.#next++];
      if (segment === undefined) return { nodes };
      if (segment.kind === 'text') {
        nodes.push(segment);
        continue;
      }
      const [first, ...rest] = segment.tokens;
      if (first === undefined) throw templateError(segment.line, 'missing value for command');
      const word = first.kind === 'word' ? first.text : '';
      if (word === 'end' || word === 'else') return { nodes, terminator: { word, line: segment.line, rest } };
      if (word === 'if' || word === 'with') nodes.push(this.#branch(word, rest, segment.line, depth + 1));
      else nodes.push({ kind: 'output', pipe: this.#pipe(segment.tokens, segment.line) });
    }
  }

  #branch(kind: 'if' | 'with', tokens: readonly Token[], line: number, depth: number): TemplateNode {
    if (depth > MAX_BRANCHES) throw templateError(line, `more than ${MAX_BRANCHES} nested branches`);
    if (tokens.length === 0) throw templateError(line, `missing value for ${kind}`);
    const pipe = this.#pipe(tokens, line);
    const { nodes: then, terminator } = this.#list(depth);
    if (terminator === undefined) throw templateError(line, 'unexpected EOF');
    if (terminator.word === 'end') return { kind, pipe, then, otherwise: [] };
    const [chained, ...rest] = terminator.rest;
    if (chained?.kind === 'word' && (chained.text === 'if' || chained.text === 'with')) {
      return { kind, pipe, then, otherwise: [this.#branch(chained.text, rest, terminator.line, depth + 1)] };
    }
    const other = this.#list(depth);
    if (other.terminator?.word !== 'end')
      throw templateError(line, other.terminator === undefined ? 'unexpected EOF' : 'expected end; found {{else}}');
    return { kind, pipe, then, otherwise: other.nodes };
  }

  #pipe(tokens: readonly Token[], line: number): Pipe {
    const commands: Operand[][] = [[]];
    for (let at = 0; at < tokens.length;) {
      const token = tokens[at];
      if (token === undefined) break;
      if (token.kind === '|') {
        if (commands.at(-1)?.length === 0) throw templateError(line, 'missing value for command');
        commands.push([]);
        at++;
        continue;
      }
      const { operand, next } = this.#operand(tokens, at, line);
      commands.at(-1)?.push(operand);
      at = next;
    }
    if (commands.at(-1)?.length === 0) throw templateError(line, 'missing value for command');
    return commands;
  }

  #operand(tokens: readonly Token[], at: number, line: number): { readonly operand: Operand; readonly next: number } {
    const token = tokens[at];
    if (token === undefined || token.kind === ')') throw templateError(line, 'unexpected right paren');
    if (token.kind === 'string')
      return { operand: { kind: 'literal', value: this.#unquoted(token, line) }, next: at + 1 };
    if (token.kind === 'number') return { operand: { kind: 'literal', value: Number(token.text) }, next: at + 1 };
    if (token.kind === 'word') return { operand: this.#word(token, line), next: at + 1 };
    if (token.kind === '(') {
      const close = findClosingParen(tokens, at, line);
      const base = this.#pipe(tokens.slice(at + 1, close), line);
      return this.#fields(tokens, close + 1, { base, names: [], at: token.at });
    }
    if (token.kind === 'dot')
      return { operand: { kind: 'fields', names: [], at: token.at, source: '.' }, next: at + 1 };
    return this.#fields(tokens, at + 1, { names: [token.text], at: token.at });
  }

  /** Parses the fields that follow an operand. Go reports errors in a field chain at its second element. */
  #fields(
    tokens: readonly Token[],
    from: number,
    start: { readonly base?: Pipe; readonly names: readonly string[]; readonly at: number },
  ) {
    const names = [...start.names];
    let next = from;
    let at = start.at;
    for (;;) {
      const token = tokens[next];
      const before = tokens[next - 1];
      const previousEnd = before === undefined ? 0 : before.at + before.text.length + (before.kind === 'field' ? 1 : 0);
      if (token?.kind !== 'field' || token.at !== previousEnd) break;
      if (next === from) at = token.at;
      names.push(token.text);
      next++;
    }
    const source = names.map((name) => `.${name}`).join('');
    return { operand: { kind: 'fields' as const, ...(start.base && { base: start.base }), names, at, source }, next };
  }

  #word(token: Token, line: number): Operand {
    if (token.text === 'true' || token.text === 'false') return { kind: 'literal', value: token.text === 'true' };
    if (token.text.startsWith('$')) throw templateError(line, `undefined variable "${token.text}"`);
    if (unsupported.has(token.text)) throw templateError(line, `"${token.text}" is not supported here`);
    if (!this.#functions.has(token.text)) throw templateError(line, `function "${token.text}" not defined`);
    return { kind: 'function', name: token.text, at: token.at };
  }

  #unquoted(token: Token, line: number): string {
    if (token.text.startsWith('`')) return token.text.slice(1, -1);
    try {
      return String(JSON.parse(token.text));
    } catch (cause) {
      if (!(cause instanceof SyntaxError)) throw cause;
      throw templateError(lineNumberAt(this.#text, token.at) || line, 'invalid syntax');
    }
  }
}

function findClosingParen(tokens: readonly Token[], open: number, line: number): number {
  let depth = 0;
  for (let at = open; at < tokens.length; at++) {
    if (tokens[at]?.kind === '(' && ++depth > MAX_PARENTHESES)
      throw templateError(line, `more than ${MAX_PARENTHESES} nested parentheses`);
    if (tokens[at]?.kind === ')' && --depth === 0) return at;
  }
  throw templateError(line, 'unclosed left paren');
}
