import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { World } from '../../../../test/support/control/world.ts';
import {
  acceptServiceSpec,
  type ContainerSpec,
  isEquivalentSpec,
  present,
  type ServiceSpec,
  withDefaults,
} from '../../../model/index.ts';

const API_MINOR = 51;

/** Decides how a client writes a spec: the order of its lists, and whether it spells out each default. */
interface Style {
  readonly order: <T>(items: readonly T[]) => T[];
  readonly optional: <T extends object>(fields: T) => T | undefined;
}

function styleOf(choices: readonly number[]): Style {
  let next = 0;
  const choose = () => choices[next++ % choices.length] ?? 0;
  return {
    order: (items) =>
      items
        .map((item) => ({ item, key: choose() }))
        .sort((a, b) => a.key - b.key)
        .map(({ item }) => item),
    optional: (fields) => (choose() % 2 === 0 ? fields : undefined),
  };
}

const plain: Style = { order: (items) => [...items], optional: () => undefined };
const styles = fc.array(fc.nat(1_000), { minLength: 60, maxLength: 60 }).map(styleOf);

const file = (Name: string) => ({ Name, UID: '0', GID: '0', Mode: 0o444 });

function container({ order, optional }: Style): ContainerSpec {
  return {
    Image: 'web:1',
    Env: order(['A=1', 'A1=2', 'B']),
    Groups: order(['audio', '44']),
    Hosts: order(['10.0.0.2 db', '10.0.0.1 cache redis']),
    Mounts: order([
      { Type: 'tmpfs', Target: '/z', ...optional({ TmpfsOptions: {} }) },
      { Type: 'volume', Source: 'data', Target: '/a', ...optional({ VolumeOptions: { DriverConfig: {} } }) },
      { Type: 'bind', Source: '/etc', Target: '/a/b', ...optional({ BindOptions: {} }) },
    ]),
    Secrets: order(['x', 'y'].map((name) => ({ SecretID: name, SecretName: name, File: file(name) }))),
    Configs: order(['x', 'y'].map((name) => ({ ConfigID: name, ConfigName: name, File: file(`/${name}`) }))),
    CapabilityAdd: order(optional(['net_admin', 'SYS_TIME']) ?? ['CAP_NET_ADMIN', 'CAP_SYS_TIME']),
    CapabilityDrop: order(['CAP_CHOWN', 'CAP_KILL']),
    Ulimits: order(['nofile', 'nproc'].map((Name) => ({ Name, Soft: 100, Hard: 200 }))),
    ...optional({ Args: [], Labels: {}, Dir: '' }),
    ...optional({ StopGracePeriod: 10e9 }),
    ...optional({ DNSConfig: {} }),
    ...optional({ Healthcheck: {} }),
    ...optional({ Isolation: 'default' } as const),
    ...optional({ Privileges: { NoNewPrivileges: false, ...optional({ Seccomp: { Mode: 'default' } } as const) } }),
  };
}

/** Returns the same service, written in the given style. */
function written(style: Style, networks: readonly string[] = []): ServiceSpec {
  const { order, optional } = style;
  const Networks = order(networks.map((Target) => ({ Target, Aliases: order(['web', 'www']) })));
  const GenericResources = order(['gpu', 'ssd'].map((Kind) => ({ DiscreteResourceSpec: { Kind, Value: 1 } })));
  // Clients before API 1.44 may set the networks at the top level.
  const legacy = optional({ Networks });
  const spec: ServiceSpec = {
    Name: 'web',
    ...legacy,
    TaskTemplate: {
      ContainerSpec: container(style),
      ...(legacy === undefined && { Networks }),
      Placement: { Constraints: order(['node.role==worker', 'node.id!=x1']) },
      Resources: { Reservations: { GenericResources }, ...optional({ Limits: {} }) },
      ...optional({ RestartPolicy: { ...optional({ Delay: 5e9 }), ...optional({ Window: 0 }) } }),
      ...optional({ LogDriver: {} }),
      ...optional({ Runtime: 'container' } as const),
    },
    EndpointSpec: {
      ...optional({ Mode: 'vip' } as const),
      Ports: order([{ TargetPort: 80 }, { TargetPort: 81 }, { TargetPort: 82, PublishedPort: 8082 }]),
    },
    ...optional({ UpdateConfig: { Parallelism: 1, Monitor: 5e9 } }),
  };
  return acceptServiceSpec(spec, legacy === undefined ? API_MINOR : 43);
}

test('a service that is written differently keeps its tasks, addresses, ports and previous spec', async () => {
  await fc.assert(
    fc.property(styles, styles, (first, second) => {
      const world = new World();
      world.addNode({ generic: ['gpu', 'ssd'].map((Kind) => ({ DiscreteResourceSpec: { Kind, Value: 2 } })) });
      world.createNetwork({ Name: 'ingress', Ingress: true });
      const networks = ['front', 'back'].map((Name) => world.createNetwork({ Name }).ID);
      const { ID } = world.createService(written(first, networks));
      world.run(5);
      const state = () => {
        const { Endpoint, PreviousSpec, UpdateStatus } = world.service(ID);
        const endpoint = { ports: new Set(Endpoint?.Ports), addresses: new Set(Endpoint?.VirtualIPs) };
        return { tasks: world.tasks(ID), endpoint, PreviousSpec, UpdateStatus };
      };
      const before = state();
      expect(world.running(ID)).toHaveLength(1);
      world.updateService(ID, () => written(second, networks));
      world.run(5);
      expect(state()).toEqual(before);
    }),
    { numRuns: 20 },
  );
});

const minimal = (ContainerSpec: ContainerSpec): ServiceSpec =>
  acceptServiceSpec({ Name: 'web', TaskTemplate: { ContainerSpec: { Image: 'web:1', ...ContainerSpec } } }, API_MINOR);

test.each([minimal({}), written(plain)])(
  'a spec is equivalent to what `docker service inspect` shows for it',
  (spec) => {
    const service = new World().createService(spec);
    const { Spec } = present('service', { ...service, Spec: withDefaults(spec) }, API_MINOR) as { Spec: ServiceSpec };
    expect(isEquivalentSpec(spec, acceptServiceSpec(Spec, API_MINOR))).toBe(true);
  },
);

test('an absent endpoint spec is equivalent to the default one', () => {
  expect(isEquivalentSpec(minimal({}), { ...minimal({}), EndpointSpec: { Mode: 'vip' } })).toBe(true);
});

test.each<readonly [string, (values: string[]) => ContainerSpec]>([
  ['the command', (Command) => ({ Command })],
  ['the arguments', (Args) => ({ Args })],
  ['two values of one variable', (values) => ({ Env: values.map((value) => `A=${value}`) })],
  ['two addresses of one host', (values) => ({ Hosts: values.map((value) => `10.0.0.${value} db`) })],
  ['name servers', (values) => ({ DNSConfig: { Nameservers: values.map((value) => `10.0.0.${value}`) } })],
  ['search domains', (values) => ({ DNSConfig: { Search: values.map((value) => `d${value}.example`) } })],
])('the order of %s is significant', (_what, build) => {
  expect(isEquivalentSpec(minimal(build(['1', '2'])), minimal(build(['2', '1'])))).toBe(false);
});

test('an explicit zero that differs from the default is a change', () => {
  expect(isEquivalentSpec(minimal({}), minimal({ StopGracePeriod: 0 }))).toBe(false);
  expect(isEquivalentSpec(minimal({}), { ...minimal({}), UpdateConfig: {} })).toBe(false);
});
