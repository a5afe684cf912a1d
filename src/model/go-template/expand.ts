import { RucheError } from '../../base/index.ts';
import { modelError } from '../errors.ts';
import { TemplateBudget } from './budget.ts';
import { builtins, MAX_EXPANDED_CHARACTERS, type TemplateFunction } from './functions.ts';
import { lineOf } from './lex.ts';
import { type Operand, type Part, type Pipe, parseTemplate } from './parse.ts';
import { isStruct, isTrue, print, type StructValue, type Value } from './values.ts';

/** What the placeholders of a task's spec stand for. */
export interface TemplateContext {
  readonly Service: { readonly ID: string; readonly Name: string; readonly Labels?: Readonly<Record<string, string>> };
  readonly Node: {
    readonly ID: string;
    readonly Hostname: string;
    readonly Platform: { readonly Architecture: string; readonly OS: string };
  };
  /** `Slot` is the slot's number, or the node's id where tasks have none. */
  readonly Task: { readonly ID: string; readonly Name: string; readonly Slot: string };
}

/** Functions beside the built-in ones, e.g. `secret` in a templated config. */
export type ExtraFunctions = Readonly<Record<string, (argument: string) => string>>;

/**
 * Expands the placeholders of Go's text/template in a text (behaviour reference 8.5). Has fields, pipelines, literals, parentheses,
 * `if`, `with`, comments, trimming, Go's functions for texts and Swarm's `join`; not `range`, variables and named templates, which are
 * refused by name. Throws a refusal with Go's text; a missing label is an error, `index` gives an empty text for it. So is what grows
 * beyond 1 MiB on the way, or takes more work than is left in `budget`.
 */
export function expandTemplate(
  text: string,
  context: TemplateContext,
  extra: ExtraFunctions = {},
  budget = new TemplateBudget(),
): string {
  if (!text.includes('{{')) return text;
  const functions: Record<string, TemplateFunction> = { ...builtins };
  for (const [name, call] of Object.entries(extra)) functions[name] = (argument = '') => call(print(argument));
  const parts = parseTemplate(text, new Set(Object.keys(functions)), budget);
  return new Evaluator(text, functions, budget).all(parts, rootOf(context));
}

function rootOf({ Service, Node, Task }: TemplateContext): StructValue {
  const Labels = new Map(Object.entries(Service.Labels ?? {}));
  return {
    type: '*template.Context',
    fields: {
      Service: {
        type: 'struct { ID string; Name string; Labels map[string]string }',
        fields: { ID: Service.ID, Name: Service.Name, Labels },
      },
      Node: {
        type: 'struct { ID string; Hostname string; Platform template.Platform }',
        fields: {
          ID: Node.ID,
          Hostname: Node.Hostname,
          Platform: { type: 'template.Platform', fields: { ...Node.Platform } },
        },
      },
      Task: { type: 'struct { ID string; Name string; Slot string }', fields: { ...Task } },
    },
  };
}

class Evaluator {
  readonly #text: string;
  readonly #functions: Readonly<Record<string, TemplateFunction>>;
  readonly #budget: TemplateBudget;

  constructor(text: string, functions: Readonly<Record<string, TemplateFunction>>, budget: TemplateBudget) {
    this.#budget = budget;
    this.#text = text;
    this.#functions = functions;
  }

  all(parts: readonly Part[], dot: Value): string {
    let text = '';
    for (const part of parts) text = this.#limited(text + this.#part(part, dot));
    return text;
  }

  #part(part: Part, dot: Value): string {
    if (part.kind === 'text') return part.text;
    const value = this.#pipe(part.pipe, dot);
    if (part.kind === 'output') return this.#paidFor(print(value));
    if (!isTrue(value)) return this.all(part.otherwise, dot);
    return this.all(part.then, part.kind === 'with' ? value : dot);
  }

  #pipe(pipe: Pipe, dot: Value): Value {
    let piped: Value | undefined;
    for (const command of pipe) piped = this.#command(command, dot, piped);
    return piped ?? '';
  }

  #command([first, ...rest]: readonly Operand[], dot: Value, piped: Value | undefined): Value {
    if (first === undefined) return piped ?? '';
    const values = [...rest.map((operand) => this.#operand(operand, dot)), ...(piped === undefined ? [] : [piped])];
    if (first.kind === 'function') return this.#call(first.name, first.at, values);
    if (values.length > 0)
      throw this.#error(0, sourceOf(first), `can't give argument to non-function ${sourceOf(first)}`);
    return this.#operand(first, dot);
  }

  #operand(operand: Operand, dot: Value): Value {
    if (operand.kind === 'literal') return operand.value;
    if (operand.kind === 'function') return this.#call(operand.name, operand.at, []);
    let value = operand.base === undefined ? dot : this.#pipe(operand.base, dot);
    for (const name of operand.names) value = this.#field(value, name, operand.at, operand.source);
    return value;
  }

  #field(value: Value, name: string, at: number, source: string): Value {
    if (value instanceof Map) {
      const entry: string | undefined = value.get(name);
      if (entry === undefined) throw this.#error(at, source, `map has no entry for key ${JSON.stringify(name)}`);
      return entry;
    }
    if (isStruct(value)) {
      const field = Object.hasOwn(value.fields, name) ? value.fields[name] : undefined;
      if (field !== undefined) return field;
    }
    const type = isStruct(value) ? value.type : goTypeOf(value);
    throw this.#error(at, source, `can't evaluate field ${name} in type ${type}`);
  }

  #call(name: string, at: number, values: readonly Value[]): Value {
    const call = this.#functions[name];
    for (const value of values) this.#paidFor(print(value));
    try {
      const value = call === undefined ? '' : call(...values);
      return typeof value === 'string' ? this.#paidFor(this.#limited(value)) : value;
    } catch (cause) {
      if (!(cause instanceof Error) || cause instanceof RucheError) throw cause;
      throw this.#error(at, name, `error calling ${name}: ${cause.message}`);
    }
  }

  #paidFor(text: string): string {
    this.#budget.spend(text.length);
    return text;
  }

  #limited(text: string): string {
    if (text.length <= MAX_EXPANDED_CHARACTERS) return text;
    throw modelError('template-invalid', {
      why: `template: expansion: it grows beyond ${MAX_EXPANDED_CHARACTERS} characters`,
    });
  }

  #error(at: number, source: string, why: string): RucheError {
    const column = at - (this.#text.lastIndexOf('\n', Math.max(0, at - 1)) + 1);
    const place = `${lineOf(this.#text, at)}:${column}`;
    return modelError('template-invalid', {
      why: `template: expansion:${place}: executing "expansion" at <${source}>: ${why}`,
    });
  }
}

function sourceOf(operand: Operand): string {
  if (operand.kind === 'fields') return operand.source;
  return operand.kind === 'literal' ? String(operand.value) : operand.name;
}

function goTypeOf(value: Value): string {
  if (typeof value === 'string') return 'string';
  return typeof value === 'number' ? 'int' : typeof value === 'boolean' ? 'bool' : '[]string';
}
