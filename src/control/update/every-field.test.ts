import { describe, expect, test } from 'vitest';
import { World } from '../../../test/support/control/world.ts';
import { acceptServiceSpec, type ServiceSpec, serviceSpecSchema } from '../../model/index.ts';

/** What a schema says of a field, as its builders write it. */
interface Facts {
  readonly type: string;
  readonly goType?: string;
  readonly examples?: readonly string[];
  readonly items?: Facts;
  readonly additionalProperties?: Facts;
  readonly properties?: Readonly<Record<string, Facts>>;
}

type Path = readonly string[];

/** Every field that holds a value, below the structs and lists of structs that hold it. */
function leaves(facts: Facts, path: Path = []): ReadonlyArray<readonly [path: Path, facts: Facts]> {
  const inner = facts.properties ?? facts.items?.properties;
  const fields = Object.entries(inner ?? {});
  if (fields.length === 0) return [[path, facts]];
  return fields.flatMap(([name, field]) => leaves(field, [...path, name]));
}

/** A value that the base does not have there. */
function sample(facts: Facts): unknown {
  if (facts.properties !== undefined) return {};
  if (facts.items !== undefined) return [sample(facts.items)];
  if (facts.additionalProperties !== undefined) return { added: sample(facts.additionalProperties) };
  if (facts.type === 'boolean') return true;
  if (facts.type === 'number') return 0.5;
  if (facts.type === 'integer') return 7;
  return facts.goType === '[]uint8' ? 'aGVsbG8=' : (facts.examples?.at(-1) ?? 'node.role==worker');
}

/** The spec with the field changed; lists of structs get a further member that has only this field. */
function changed(spec: unknown, facts: Facts, [name, ...rest]: Path, leaf: Facts): unknown {
  if (name === undefined) return sample(leaf);
  if (facts.items !== undefined)
    return [...((spec as unknown[] | undefined) ?? []), changed({}, facts.items, [name, ...rest], leaf)];
  const field = facts.properties?.[name] as Facts;
  const fields = (spec ?? {}) as Record<string, unknown>;
  return { ...fields, [name]: changed(fields[name], field, rest, leaf) };
}

const base: ServiceSpec = {
  Name: 'web',
  Labels: { team: 'a' },
  TaskTemplate: { ContainerSpec: { Image: 'web:1', Env: ['A=1', 'B=2'], Labels: { x: '1', y: '2' } } },
  Mode: { Replicated: { Replicas: 2 } },
  UpdateConfig: { Parallelism: 1 },
};

/** What becomes of the tasks of a service of `before` whose spec becomes `after`: are they replaced, and is a roll-out seen? */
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

/** The fields whose change restarts nothing (behaviour reference 5.2); every other one is of what tasks are made from. */
const harmless = [
  'Name',
  'Labels',
  'Mode',
  'UpdateConfig',
  'RollbackConfig',
  // As long as the node that a task is on meets the constraints.
  'TaskTemplate.Placement',
];

const schema = serviceSpecSchema as unknown as Facts;
/** A service never changes its mode: the API refuses that. */
const otherModes = ['Mode.ReplicatedJob', 'Mode.GlobalJob'];
const all = leaves(schema).filter(([path]) => !otherModes.some((mode) => path.join('.').startsWith(mode)));
const isHarmless = (path: string) => harmless.some((field) => path === field || path.startsWith(`${field}.`));

describe('a changed field of a service', () => {
  test('is one of all that there are', () => {
    const paths = all.map(([path]) => path.join('.'));
    expect(new Set(paths).size).toBe(paths.length);
    for (const field of harmless)
      expect(paths.some((path) => path === field || path.startsWith(`${field}.`))).toBe(true);
    expect(paths).toContain('TaskTemplate.ContainerSpec.Mounts.VolumeOptions.DriverConfig.Options');
    expect(paths).toContain('EndpointSpec.Ports.PublishedPort');
  });

  test.each(all.map(([path, facts]) => [path.join('.'), path, facts] as const))('%s', (name, path, facts) => {
    // The checks of the API would refuse many a sample; what the loops make of it is the same.
    const after = changed(base, schema, path, facts) as ServiceSpec;
    expect(after).not.toEqual(base);
    expect(outcome(base, after)).toEqual(isHarmless(name) ? keeps : replaces);
  });
});

const withContainer = (more: object): ServiceSpec => ({
  ...base,
  TaskTemplate: { ...base.TaskTemplate, ContainerSpec: { ...base.TaskTemplate?.ContainerSpec, ...more } },
});
const withTask = (more: object): ServiceSpec => ({ ...base, TaskTemplate: { ...base.TaskTemplate, ...more } });

const orders: ReadonlyArray<readonly [string, ServiceSpec, ServiceSpec, typeof keeps]> = [
  ['environment', base, withContainer({ Env: ['B=2', 'A=1'] }), replaces],
  [
    'capabilities',
    withContainer({ CapabilityAdd: ['CAP_CHOWN', 'CAP_KILL'] }),
    withContainer({ CapabilityAdd: ['CAP_KILL', 'CAP_CHOWN'] }),
    replaces,
  ],
  ['labels of containers', base, withContainer({ Labels: { y: '2', x: '1' } }), keeps],
  ['labels of the service', { ...base, Labels: { a: '', b: '' } }, { ...base, Labels: { b: '', a: '' } }, keeps],
  [
    'constraints',
    withTask({ Placement: { Constraints: ['node.role==worker', 'node.id!=x1'] } }),
    withTask({ Placement: { Constraints: ['node.id!=x1', 'node.role==worker'] } }),
    keeps,
  ],
];

test.each(orders)('another order of %s', (_what, before, after, expected) => {
  expect(outcome(acceptServiceSpec(before, 51), acceptServiceSpec(after, 51))).toEqual(expected);
});

test('without its constraints a service keeps its tasks', () => {
  const before = withTask({ Placement: { Constraints: ['node.role==worker'] } });
  expect(outcome(before, base)).toEqual(keeps);
});

test.each([
  ['lists that are empty', withContainer({ Args: [], Mounts: [] })],
  ['texts that are empty', withContainer({ Dir: '', User: '' })],
  ['blocks that are empty', withTask({ Networks: [], Resources: { Limits: {} } })],
])('%s are as good as none: a client that writes them restarts nothing', (_what, after) => {
  expect(outcome(acceptServiceSpec(base, 51), acceptServiceSpec(after, 51))).toEqual(
    // A block that is there and holds nothing is a pointer that is set, in Swarm too.
    after.TaskTemplate?.Resources === undefined ? keeps : replaces,
  );
});
