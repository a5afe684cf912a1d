import type { TSchema } from 'typebox';
import { Build } from 'typebox/schema';
import type { SchemaViolation } from './conform.ts';

/** The JSON Schema keywords that lead to nested values. */
interface Structure {
  readonly properties?: Readonly<Record<string, TSchema>>;
  readonly required?: readonly string[];
  readonly items?: TSchema;
  readonly description?: string;
}

const validators = new WeakMap<TSchema, { Check(value: unknown): boolean }>();

/**
 * Validates a value against a JSON Schema and returns the first violation, or `undefined` if the value is valid.
 *
 * A schema is compiled on first use, so defining one adds nothing to start-up time. Violations are also located with
 * compiled validators, because TypeBox's error reporter interprets the schema and would let a large invalid message
 * block the event loop.
 */
export function findViolation(schema: TSchema, value: unknown): SchemaViolation | undefined {
  return isValid(schema, value) ? undefined : locate(schema, value, '');
}

function isValid(schema: TSchema, value: unknown): boolean {
  let validator = validators.get(schema);
  if (validator === undefined) {
    validator = Build(schema).Evaluate();
    validators.set(schema, validator);
  }
  return validator.Check(value);
}

function locate(schema: TSchema, value: unknown, at: string): SchemaViolation {
  const { properties = {}, required = [], items, description, ...constraints } = schema as Structure;
  if (Array.isArray(value)) {
    const index = items === undefined ? -1 : value.findIndex((item) => !isValid(items, item));
    if (items !== undefined && index >= 0) return locate(items, value[index], `${at}[${index}]`);
  } else if (typeof value === 'object' && value !== null) {
    for (const [name, property] of Object.entries(properties)) {
      const field: unknown = Reflect.get(value, name);
      if (field === undefined && required.includes(name)) return { at: `${at}.${name}`, problem: 'is missing' };
      if (field !== undefined && !isValid(property, field)) return locate(property, field, `${at}.${name}`);
    }
  }
  return { at, problem: `must be ${description ?? JSON.stringify(constraints)}` };
}
