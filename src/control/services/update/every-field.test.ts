// @slow

import { describe, expect, test } from 'vitest';
import { World } from '../../../../test/support/control/world.ts';
import { type ServiceSpec, serviceSpecSchema } from '../../../model/index.ts';

/** The JSON Schema of a field, as the schema builders produce it. */
interface FieldSchema {
  readonly type: string;
  readonly goType?: string;
  readonly examples?: readonly string[];
  readonly items?: FieldSchema;
  readonly additionalProperties?: FieldSchema;
  readonly properties?: Readonly<Record<string, FieldSchema>>;
}

type Path = readonly string[];

/** Returns all leaf fields, descending into structs and lists of structs. */
function leaves(
  fieldSchema: FieldSchema,
  path: Path = [],
): ReadonlyArray<readonly [path: Path, fieldSchema: FieldSchema]> {
  const inner = fieldSchema.properties ?? fieldSchema.items?.properties;
  const fields = Object.entries(inner ?? {});
  if (fields.length === 0) return [[path, fieldSchema]];
  return fields.flatMap(([name, field]) => leaves(field, [...path, name]));
}

/** Returns a value that differs from the one in the base spec. */
function sample(fieldSchema: FieldSchema): unknown {
  if (fieldSchema.properties !== undefined) return {};
  if (fieldSchema.items !== undefined) return [sample(fieldSchema.items)];
  if (fieldSchema.additionalProperties !== undefined) return { added: sample(fieldSchema.additionalProperties) };
  if (fieldSchema.type === 'boolean') return true;
  if (fieldSchema.type === 'number') return 0.5;
  if (fieldSchema.type === 'integer') return 7;
  if (fieldSchema.goType === '[]uint8') return 'aGVsbG8=';
  // An explicit default is not a change, and `any` is the default restart condition.
  return fieldSchema.examples?.findLast((value) => value !== 'any') ?? 'node.role==worker';
}

/** Returns the spec with one field changed. A list of structs gets an additional element that has only this field. */
function withChangedField(spec: unknown, fieldSchema: FieldSchema, [name, ...rest]: Path, leaf: FieldSchema): unknown {
  if (name === undefined) return sample(leaf);
  if (fieldSchema.items !== undefined)
    return [...((spec as unknown[] | undefined) ?? []), withChangedField({}, fieldSchema.items, [name, ...rest], leaf)];
  const field = fieldSchema.properties?.[name] as FieldSchema;
  const fields = (spec ?? {}) as Record<string, unknown>;
  return { ...fields, [name]: withChangedField(fields[name], field, rest, leaf) };
}

const base: ServiceSpec = {
  Name: 'web',
  Labels: { team: 'a' },
  TaskTemplate: { ContainerSpec: { Image: 'web:1', Env: ['A=1', 'B=2'], Labels: { x: '1', y: '2' } } },
  Mode: { Replicated: { Replicas: 2 } },
  UpdateConfig: { Parallelism: 1 },
};

/**
 * Updates a service from `before` to `after`, and reports whether tasks were replaced and whether a rolling update
 * started.
 */
function outcome(before: ServiceSpec, after: ServiceSpec) {
  const world = new World();
  world.addNodes(2);
  const { ID } = world.createService(before);
  world.run(10);
  const old = new Set(world.tasks(ID).map((task) => task.ID));
  world.updateService(ID, () => after);
  world.run(1);
  const live = world.live(ID);
  return {
    isReplaced: live.some(({ ID: id, Slot }) => !old.has(id) && Slot <= 2),
    isRolledOut: world.service(ID).UpdateStatus !== undefined,
  };
}

const replaces = { isReplaced: true, isRolledOut: true };
const keeps = { isReplaced: false, isRolledOut: false };

/**
 * The fields that Docker Swarm can change without restarting tasks. All other fields are part of the task definition.
 */
const nonRestartingFields = [
  'Name',
  'Labels',
  'Mode',
  'UpdateConfig',
  'RollbackConfig',
  // This holds only while the task's node meets the constraints.
  'TaskTemplate.Placement',
];

const schema = serviceSpecSchema as unknown as FieldSchema;
/** The API rejects a change of service mode. */
const otherModes = ['Mode.ReplicatedJob', 'Mode.GlobalJob'];
const allFields = leaves(schema).filter(([path]) => !otherModes.some((mode) => path.join('.').startsWith(mode)));
const isNonRestarting = (path: string) =>
  nonRestartingFields.some((field) => path === field || path.startsWith(`${field}.`));

describe('changing a service field', () => {
  test('the test cases cover every field of the spec', () => {
    const paths = allFields.map(([path]) => path.join('.'));
    expect(new Set(paths).size).toBe(paths.length);
    for (const field of nonRestartingFields)
      expect(paths.some((path) => path === field || path.startsWith(`${field}.`))).toBe(true);
    expect(paths).toContain('TaskTemplate.ContainerSpec.Mounts.VolumeOptions.DriverConfig.Options');
    expect(paths).toContain('EndpointSpec.Ports.PublishedPort');
  });

  test.each(allFields.map(([path, fieldSchema]) => [path.join('.'), path, fieldSchema] as const))(
    '%s',
    (name, path, fieldSchema) => {
      // API validation would reject many of the samples, but the control loops treat them the same way.
      const after = withChangedField(base, schema, path, fieldSchema) as ServiceSpec;
      expect(after).not.toEqual(base);
      expect(outcome(base, after)).toEqual(isNonRestarting(name) ? keeps : replaces);
    },
  );
});

const withTask = (overrides: object): ServiceSpec => ({
  ...base,
  TaskTemplate: { ...base.TaskTemplate, ...overrides },
});

test('removing the constraints of a service keeps its tasks', () => {
  const before = withTask({ Placement: { Constraints: ['node.role==worker'] } });
  expect(outcome(before, base)).toEqual(keeps);
});
