import { RucheError } from '../base/index.ts';
import { TemplateBudget } from './budget.ts';
import { goTemplateError } from './errors.ts';
import { builtins, MAX_EXPANDED_CHARACTERS, type TemplateFunction } from './functions.ts';
import { lineNumberAt } from './lex.ts';
import { type Operand, type Pipe, parseTemplate, type TemplateNode } from './parse.ts';
import { isStruct, isTrue, print, type StructValue, type Value } from './values.ts';

/** The values that are available to templates in a task spec. */
export interface TemplateContext {
  readonly Service: { readonly ID: string; readonly Name: string; readonly Labels?: Readonly<Record<string, string>> };
  readonly Node: {
    readonly ID: string;
    readonly Hostname: string;
    readonly Platform: { readonly Architecture: string; readonly OS: string };
  };
  /** `Slot` is the slot number, or the node ID for tasks that have no slot. */
  readonly Task: { readonly ID: string; readonly Name: string; readonly Slot: string };
}

/** Functions in addition to the built-in ones, such as `secret` in a templated config. */
export type ExtraFunctions = Readonly<Record<string, (argument: string) => string>>;

/**
 * Expands a Go text/template string, as Swarm does for service specs, secrets and configs.
 *
 * It supports fields, pipelines, literals, parentheses, `if`, `with`, comments, trim markers, Go's string functions and
 * Swarm's `join`. It rejects `range`, variables and named templates. Accessing a missing label as a field is an error,
 * whereas `index` returns an empty string.
 *
 * @throws `template-invalid` with Go's message if the template is invalid. Also thrown if an intermediate result
 *   exceeds 1 MiB or `budget` is exhausted.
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
  const nodes = parseTemplate(text, new Set(Object.keys(functions)), budget);
  return new Evaluator(text, functions, budget).evaluate(nodes, rootValue(context));
}

/** Like `expandTemplate`, for a template over other data than a task. `type` is the data's name in error messages. */
export function expandFields(text: string, type: string, fields: StructValue['fields']): string {
  const budget = new TemplateBudget();
  const nodes = parseTemplate(text, new Set(Object.keys(builtins)), budget);
  return new Evaluator(text, builtins, budget).evaluate(nodes, { type, fields });
}

/** All templates of a spec share one copy of its labels, because there can be thousands of both. */
const labelMaps = new WeakMap<object, ReadonlyMap<string, string>>();

function labelMap(labels: Readonly<Record<string, string>> = {}): ReadonlyMap<string, string> {
  const map = labelMaps.get(labels) ?? new Map(Object.entries(labels));
  labelMaps.set(labels, map);
  return map;
}

function rootValue({ Service, Node, Task }: TemplateContext): StructValue {
  const Labels = labelMap(Service.Labels);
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

  evaluate(nodes: readonly TemplateNode[], dot: Value): string {
    let text = '';
    for (const node of nodes) text = this.#checkLength(text + this.#evaluateNode(node, dot));
    return text;
  }

  #evaluateNode(node: TemplateNode, dot: Value): string {
    if (node.kind === 'text') return node.text;
    const value = this.#pipe(node.pipe, dot);
    if (node.kind === 'output') return this.#charge(print(value));
    if (!isTrue(value)) return this.evaluate(node.otherwise, dot);
    return this.evaluate(node.then, node.kind === 'with' ? value : dot);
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

  #field(value: Value, name: string, offset: number, source: string): Value {
    if (value instanceof Map) {
      const entry: string | undefined = value.get(name);
      if (entry === undefined) throw this.#error(offset, source, `map has no entry for key ${JSON.stringify(name)}`);
      return entry;
    }
    if (isStruct(value)) {
      const field = Object.hasOwn(value.fields, name) ? value.fields[name] : undefined;
      if (field !== undefined) return field;
    }
    const type = isStruct(value) ? value.type : goTypeOf(value);
    throw this.#error(offset, source, `can't evaluate field ${name} in type ${type}`);
  }

  #call(name: string, offset: number, values: readonly Value[]): Value {
    const call = this.#functions[name];
    for (const value of values) this.#charge(print(value));
    try {
      const value = call === undefined ? '' : call(...values);
      return typeof value === 'string' ? this.#charge(this.#checkLength(value)) : value;
    } catch (cause) {
      if (!(cause instanceof Error) || cause instanceof RucheError) throw cause;
      throw this.#error(offset, name, `error calling ${name}: ${cause.message}`);
    }
  }

  #charge(text: string): string {
    this.#budget.spend(text.length);
    return text;
  }

  #checkLength(text: string): string {
    if (text.length <= MAX_EXPANDED_CHARACTERS) return text;
    throw goTemplateError('template-invalid', {
      reason: `template: expansion: the result exceeds ${MAX_EXPANDED_CHARACTERS} characters`,
    });
  }

  #error(offset: number, source: string, reason: string): RucheError {
    const column = offset - (this.#text.lastIndexOf('\n', Math.max(0, offset - 1)) + 1);
    const position = `${lineNumberAt(this.#text, offset)}:${column}`;
    return goTemplateError('template-invalid', {
      reason: `template: expansion:${position}: executing "expansion" at <${source}>: ${reason}`,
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
