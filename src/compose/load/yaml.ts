import { Composer, CST, isAlias, isMap, isScalar, Lexer, type ParsedNode, Parser, type Scalar } from 'yaml';
import { type Budget, MAX_DEPTH } from '../budget.ts';
import { fail, type Location, quote, suggestion } from '../diagnostics.ts';
import { withUnixLineEnds } from '../records.ts';
import { plainScalar } from './plain-scalar.ts';
import { charge, listTree, mappingTree, scalarTree, type Tree } from './tree.ts';

/** Every location below a key contains the key. YAML has the same limit for keys without a `?`. */
const MAX_KEY_LENGTH = 1024;
const STANDARD_TAG = 'tag:yaml.org,2002:';
const tags: ReadonlyMap<string | undefined, 'reset' | 'override'> = new Map([
  ['!reset', 'reset'],
  ['!override', 'override'],
]);

/**
 * Parses the documents of a YAML file, and expands their aliases and merge keys. The library only reads the syntax. Its
 * own handling of aliases and duplicate keys takes quadratic time, and its schemas differ from the one of Compose.
 *
 * @param file The name of the file in locations.
 */
export function parseYaml(text: string, file: string, budget: Budget): Tree[] {
  const source = withUnixLineEnds(text);
  let result = tokenize(source, file, budget);
  while (typeof result === 'string') result = tokenize(result, file, budget);
  const { tokens, lineAt } = result;
  const composer = new Composer({ schema: 'failsafe', uniqueKeys: false, strict: false, resolveKnownTags: false });
  const reject = (offset: number, message: string) => {
    const line = lineAt(offset);
    const cause = pastingMistake(source.split('\n', line).at(-1) ?? '') ?? message;
    return fail({ file, line, key: '' }, `invalid YAML: ${cause}`);
  };
  stopAtFirstError(composer, reject);
  const trees: Tree[] = [];
  for (const { errors, contents } of composer.compose(tokens)) {
    const [error] = errors;
    if (error !== undefined) reject(error.pos[0], error.message);
    if (contents !== null) trees.push(new TreeBuilder(file, lineAt, budget).document(contents));
  }
  return trees;
}

/**
 * The composer creates an `Error` for every mistake, which takes seconds for a file that consists of mistakes. It has no
 * option to stop, so this replaces its private callback. If that is renamed, the errors are still in the documents.
 */
function stopAtFirstError(composer: Composer, reject: (offset: number, message: string) => never): void {
  type Source = number | readonly [number] | { readonly offset: number };
  let first: readonly [offset: number, message: string] | undefined;
  const onError = (source: Source, _code: string, message: string, isWarning = false) => {
    if (isWarning) return;
    // The composer catches the exception in each enclosing collection, and reports it again.
    if (typeof source === 'number') first ??= [source, message];
    else first ??= ['offset' in source ? source.offset : source[0], message];
    reject(...first);
  };
  Object.assign(composer, { onError });
}

interface Tokens {
  readonly tokens: readonly CST.Token[];
  readonly lineAt: (offset: number) => number;
}

/**
 * Returns the syntax tree of a text, or a corrected text to try again. YAML requires the later lines of a quoted string
 * or a `[...]` to be indented more than their key. Compose does not, so those lines are indented here.
 */
function tokenize(text: string, file: string, budget: Budget): Tokens | string {
  const lineStarts = [0];
  const parser = new Parser((offset) => lineStarts.push(offset));
  const here = (): Location => ({ file, line: lineStarts.length, key: '' });
  budget.spend('bytes', text.length, here());
  const tokens: CST.Token[] = [];
  let isScalarBody = false;
  for (const lexeme of withLoneDashes(new Lexer().lex(text))) {
    budget.spend('tokens', 1, here());
    if (parser.stack.length > MAX_DEPTH) fail(here(), `the values are nested more than ${MAX_DEPTH} deep`, 'too-large');
    const start = isScalarBody ? undefined : startOfUnfinishedValue(lexeme, parser);
    if (start !== undefined) {
      const corrected = indentValue(text, start, budget, here());
      if (corrected !== undefined) return corrected;
    }
    isScalarBody = lexeme === CST.SCALAR;
    for (const token of parser.next(lexeme)) {
      if (token.type === 'error') fail(here(), `invalid YAML: ${token.message}`);
      tokens.push(token);
    }
  }
  for (const token of parser.end()) tokens.push(token);
  return { tokens, lineAt: (offset) => countUpTo(lineStarts, offset) };
}

/**
 * Turns the dash in `[wget, -O, -, URL]` into a string. YAML requires quotes there, but Compose does not. The lexer takes
 * the dash for the start of a list item, and follows it with an empty scalar or with the end of the collection.
 */
function* withLoneDashes(lexemes: Iterable<string>): Generator<string> {
  /** A dash, and then possibly the marker of a scalar, until the next lexeme shows what they mean. */
  let held: string[] = [];
  let isScalarBody = false;
  for (const lexeme of lexemes) {
    if (held.length === 1 && lexeme === CST.SCALAR) held.push(lexeme);
    else if (held.length === 2 && lexeme === '') {
      yield* [CST.SCALAR, '-'];
      held = [];
    } else {
      if (held.length === 1 && (lexeme === ']' || lexeme === '}')) yield CST.SCALAR;
      yield* held;
      held = lexeme === '-' && !isScalarBody ? [lexeme] : [];
      if (held.length === 0) yield lexeme;
    }
    isScalarBody = lexeme === CST.SCALAR;
  }
  yield* held;
}

/** Returns the offset of the quoted string or the flow collection that the lexer has just cut short, if any. */
function startOfUnfinishedValue(lexeme: string, parser: Parser): number | undefined {
  const isOpenString = /^["']/.test(lexeme) && endOfString(lexeme, 0) === undefined;
  if (!isOpenString && lexeme !== CST.FLOW_END) return undefined;
  return parser.stack.find(({ type }) => type === 'flow-collection')?.offset ?? parser.offset;
}

/** Indents the later lines of the value at `start`. Returns `undefined` if it never ends or is indented already. */
function indentValue(text: string, start: number, budget: Budget, at: Location): string | undefined {
  budget.spend('bytes', text.length, at);
  const end = endOfFlowValue(text, start);
  if (end === undefined) return undefined;
  const column = start - text.lastIndexOf('\n', start);
  const [first = '', ...rest] = text.slice(start, end).split('\n');
  budget.spend('bytes', column * rest.length, at);
  const indentation = ' '.repeat(column);
  if (rest.every((line) => line.startsWith(indentation))) return undefined;
  return text.slice(0, start) + [first, ...rest].join(`\n${indentation}`) + text.slice(end);
}

function endOfFlowValue(text: string, start: number): number | undefined {
  let depth = 0;
  let previous = '[';
  for (let index = start; index < text.length; index++) {
    const character = text.charAt(index);
    if (/\s/.test(character)) continue;
    if (`"'`.includes(character) && '[{,:'.includes(previous)) {
      const end = endOfString(text, index);
      if (end === undefined) return undefined;
      index = end - 1;
    } else if (character === '#' && /\s/.test(text.charAt(index - 1))) {
      index = text.indexOf('\n', index);
      if (index === -1) return undefined;
      continue;
    } else if ('[{'.includes(character)) depth++;
    else if (']}'.includes(character)) depth--;
    if (depth === 0) return index + 1;
    previous = character;
  }
  return undefined;
}

/** Returns the offset after the closing quote of the string that starts at `start`. */
function endOfString(text: string, start: number): number | undefined {
  const mark = text[start];
  for (let index = start + 1; index < text.length; index++) {
    const isEscape = mark === '"' ? text[index] === '\\' : text.startsWith("''", index);
    if (isEscape) index++;
    else if (text[index] === mark) return index + 1;
  }
  return undefined;
}

/** Counts the numbers of a sorted list that are at most `limit`. */
function countUpTo(sorted: readonly number[], limit: number): number {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if ((sorted[middle] ?? 0) <= limit) low = middle + 1;
    else high = middle;
  }
  return low;
}

class TreeBuilder {
  private readonly file: string;
  private readonly lineAt: (offset: number) => number;
  private readonly budget: Budget;
  /** The latest node with each anchor. */
  private readonly anchors = new Map<string, ParsedNode>();
  /** The target of each alias. An anchor can be redefined, so an alias is bound when it is first reached. */
  private readonly targets = new Map<ParsedNode, ParsedNode>();
  private readonly visited = new Set<ParsedNode>();
  private readonly ancestors = new Set<ParsedNode>();

  constructor(file: string, lineAt: (offset: number) => number, budget: Budget) {
    this.file = file;
    this.lineAt = lineAt;
    this.budget = budget;
  }

  document(node: ParsedNode): Tree {
    return this.build(node, this.locate(node, ''));
  }

  private locate(node: ParsedNode, key: string): Location {
    return { file: this.file, line: this.lineAt(node.range[0]), key };
  }

  private build(written: ParsedNode | null, at: Location): Tree {
    if (written === null) return scalarTree(at, null);
    const node = this.resolve(written, at);
    if (this.ancestors.has(node)) fail(at, 'an alias refers to the value that contains it');
    if (this.ancestors.size > MAX_DEPTH) fail(at, `the values are nested more than ${MAX_DEPTH} deep`, 'too-large');
    const tag = tags.get(node.tag);
    if (tag === undefined && node.tag !== undefined && node.tag !== '!' && !node.tag.startsWith(STANDARD_TAG))
      fail(at, `unknown tag ${quote(node.tag)}${suggestion(node.tag, ['!reset', '!override'], '; quote the value')}`);
    this.ancestors.add(node);
    const tree = this.buildContent(node, at);
    this.ancestors.delete(node);
    charge(tree, this.budget);
    if (tag === undefined) return tree;
    return { ...(tag === 'reset' ? scalarTree(at, null) : tree), tag };
  }

  private resolve(node: ParsedNode, at: Location): Exclude<ParsedNode, { source: string; resolve: unknown }> {
    if (!isAlias(node)) {
      if (node.anchor !== undefined && !this.visited.has(node)) {
        this.visited.add(node);
        this.anchors.set(node.anchor, node);
      }
      return node;
    }
    const target = this.targets.get(node) ?? this.anchors.get(node.source);
    if (target === undefined)
      fail(at, `no anchor ${quote(node.source)} is defined above${suggestion(node.source, this.anchors.keys())}`);
    this.targets.set(node, target);
    return this.resolve(target, at);
  }

  private buildContent(node: ReturnType<TreeBuilder['resolve']>, at: Location): Tree {
    if (isScalar(node)) return buildScalar(node, at);
    if (!isMap(node)) {
      const items = node.items.map((item, index) => this.build(item, this.locate(item, `${at.key}[${index}]`)));
      return listTree(
        at,
        items.filter(({ tag }) => tag !== 'reset'),
      );
    }
    const entries = new Map<string, Tree>();
    const inherited: Tree[] = [];
    for (const pair of node.items) {
      const keyNode = this.resolve(pair.key, at);
      if (!isScalar(keyNode))
        fail(this.locate(pair.key, at.key), 'a key must be a string; quote a value that starts with "{"');
      const key = keyNode.source;
      if (key.length > MAX_KEY_LENGTH) fail(this.locate(pair.key, at.key), 'this key is too long', 'too-large');
      if (key === '<<' && keyNode.type === 'PLAIN') {
        inherited.push(...this.mergedMappings(pair.value, this.locate(pair.key, at.key)));
        continue;
      }
      const keyAt = this.locate(pair.key, at.key === '' ? key : `${at.key}.${key}`);
      const earlier = entries.get(key);
      if (earlier !== undefined) fail(keyAt, `this key is already defined in line ${earlier.at.line}`);
      entries.set(key, this.build(pair.value, keyAt));
    }
    for (const mapping of inherited) {
      if (mapping.kind !== 'mapping') fail(mapping.at, 'the value of "<<" must be a mapping or a list of mappings');
      this.budget.spend('values', mapping.entries.size, at);
      for (const [key, value] of mapping.entries) if (!entries.has(key)) entries.set(key, value);
    }
    return mappingTree(at, entries);
  }

  /** Returns the operands of a merge key. Their keys get the path of the mapping that they are merged into. */
  private mergedMappings(value: ParsedNode | null, at: Location): readonly Tree[] {
    const node = value === null ? null : this.resolve(value, at);
    if (node === null || isScalar(node) || isMap(node)) return [this.build(node, at)];
    return node.items.map((item) => this.build(item, at));
  }
}

function buildScalar(node: Scalar.Parsed, at: Location): Tree {
  const isString = node.tag === `${STANDARD_TAG}str` || node.tag === '!';
  const hasTypeTag = node.tag?.startsWith(STANDARD_TAG) === true;
  if (node.tag === `${STANDARD_TAG}binary`) fail(at, 'the tag !!binary is not supported', 'unsupported');
  if (isString || (node.type !== 'PLAIN' && !hasTypeTag)) return scalarTree(at, node.source);
  return { kind: 'scalar', at, ...plainScalar(node.source) };
}

/** Explains what a line has brought along from a web page, because the parser's message would point elsewhere. */
function pastingMistake(line: string): string | undefined {
  if (line.includes('\u00a0')) return 'this line has a no-break space (U+00A0); replace it with a space';
  if (line.startsWith('```')) return 'this line is a code fence of Markdown; remove it';
  return undefined;
}
