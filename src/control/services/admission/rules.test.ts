import { describe, expect, test } from 'vitest';
import { ComposeWorld } from '../../../../test/support/control/compose-world.ts';
import { type ServiceSpec, stackId } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { known, unknown } from '../../runtime/fact.ts';
import { StagedView } from '../../runtime/staged-view.ts';
import { putIfUnchanged } from '../../runtime/writes.ts';
import { mountsOf, withSharedData } from '../../volumes/records/index.ts';
import { referenceTo, replacePayload } from '../rotated/index.ts';
import { review } from './admit.ts';
import type { Origin } from './origin.ts';
import { type PlanContext, type ProposedWrite, withLabels } from './rule.ts';
import { SERVICE_RULES } from './rules.ts';

const ROUTE = { 'ruche.http.host': 'shop.test', 'ruche.http.port': '80', 'ruche.http.tls': 'off' };
const PLANNED: readonly Origin[] = ['deploy', 'preview', 'rollback', 'restore', 'clone', 'removal'];

/** A stack that has everything which a write can give up. Its secret `key` was deployed twice, and `token` was rotated. */
function runningStack(): ComposeWorld {
  const database = { database: 'PostgreSQL', dataDirectory: '/data' } as const;
  const world = new ComposeWorld({ db: database, web: {}, files: { volumes: ['/uploads'] } });
  world.createNetwork({ Name: 'ingress', Ingress: true });
  const services = {
    db: { volumes: ['data:/data'], deploy: { labels: { 'ruche.backup.schedule': '@daily' } } },
    files: {},
    idle: { volumes: ['files:/files'], deploy: { replicas: 0, labels: { 'ruche.volume.nodes': 'host1' } } },
    web: {
      secrets: ['token', 'key'],
      environment: { PASSWORD: 'supplied' },
      deploy: { labels: { ...ROUTE, 'ruche.http.allow': '192.0.2.0/24' } },
    },
  };
  const top = { secrets: { token: { file: './token' }, key: { file: './key' } } };
  for (const key of ['first', 'second']) world.up(services, { top, files: { token: 'leaked', key } });
  const [token = expect.unreachable()] = world.view.byName('secret', 'shop_token');
  world.startRotation('rotated', false, token);
  world.finishOperation();
  return world;
}

const world = runningStack();

const without = (spec: ServiceSpec, prefix: string): ServiceSpec => {
  const labels = Object.entries(spec.Labels ?? {}).filter(([label]) => !label.startsWith(prefix));
  return { ...spec, Labels: Object.fromEntries(labels) };
};
const withContainer = (spec: ServiceSpec, fields: object): ServiceSpec => ({
  ...spec,
  TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: { ...spec.TaskTemplate?.ContainerSpec, ...fields } },
});
const withPort = (spec: ServiceSpec, TargetPort: number): ServiceSpec => ({
  ...spec,
  EndpointSpec: { Ports: [{ Protocol: 'tcp', PublishMode: 'ingress', PublishedPort: 9000, TargetPort }] },
});
const withFirstVersion = (name: string) => (spec: ServiceSpec) => {
  const [first, second] = [name, `${name}.v2`].flatMap((each) => world.view.byName('secret', each)).map(referenceTo);
  return replacePayload(spec, 'secret', [second ?? expect.unreachable()], first ?? expect.unreachable());
};
const twoReplicas = (spec: ServiceSpec) => ({ ...spec, Mode: { Replicated: { Replicas: 2 } } });

function staged(change: (view: StagedView) => void): View {
  const view = new StagedView(world.view);
  change(view);
  return view;
}

interface Sample {
  readonly key: string;
  readonly change: (spec: ServiceSpec) => ServiceSpec;
  readonly view?: () => View;
  readonly plan?: Partial<PlanContext>;
}

/** A write that breaks each rule. */
const SAMPLES: Record<string, Sample> = {
  'data-upgrade': {
    key: 'db',
    change: (spec) => spec,
    view: () =>
      staged((view) => {
        const Upgrades = [{ Service: 'shop_db', To: 'PostgreSQL 18', OperationID: 'operation' }] as never;
        view.add(putIfUnchanged('stack', { ...world.stack, Deployment: { ...world.stack.Deployment, Upgrades } }));
      }),
  },
  'implicit-volumes': { key: 'files', change: (spec) => withContainer(spec, { Mounts: [] }) },
  'mounted-data': {
    key: 'db',
    change: (spec) => withContainer(spec, { Mounts: mountsOf(spec).map((mount) => ({ ...mount, Source: 'renamed' })) }),
  },
  'database-labels': { key: 'db', change: (spec) => without(spec, 'ruche.database') },
  protection: { key: 'db', change: (spec) => without(spec, 'ruche.backup.schedule') },
  overlap: { key: 'files', change: (spec) => ({ ...spec, UpdateConfig: { Order: 'start-first' } }) },
  'shared-replicas': { key: 'files', change: twoReplicas },
  'second-servers': { key: 'db', change: (spec) => withSharedData(twoReplicas(spec)) },
  'declared-locations': { key: 'idle', change: (spec) => without(spec, 'ruche.volume.nodes') },
  guards: { key: 'web', change: (spec) => without(spec, 'ruche.http.allow') },
  'stripped-paths': {
    key: 'web',
    change: (spec) => {
      const open = { host: 'shop.test', port: '80', path: '/v1', 'strip-path': 'true' };
      const labels = Object.entries(open).map(([name, value]) => [`ruche.http.v1.${name}`, value]);
      return withLabels(spec, Object.fromEntries(labels));
    },
  },
  'closed-ports': { key: 'files', change: (spec) => withPort(spec, 6333) },
  'unknown-image': {
    key: 'files',
    change: (spec) => withPort(spec, 6333),
    view: () =>
      staged((view) =>
        view.add({ preconditions: [], changes: [{ kind: 'remove', table: 'service', id: world.named('web').ID }] }),
      ),
    plan: { dataStore: unknown('its image could not be read') },
  },
  'route-bypass': { key: 'web', change: (spec) => withPort(spec, 80) },
  rotations: { key: 'web', change: withFirstVersion('shop_token') },
  'newest-secrets': { key: 'web', change: withFirstVersion('shop_key') },
  'supplied-values': {
    key: 'web',
    change: (spec) => withContainer(without(spec, 'ruche.startup'), { Env: ['PASSWORD=default'] }),
    view: () =>
      staged((view) => {
        const id = `${stackId('shop')}:${world.stack.Current}`;
        const revision = view.get('stackRevision', id) ?? expect.unreachable();
        const Content = {
          ...revision.Internal.Content,
          Checkout: { VariableFiles: { '.env': { PASSWORD: 'supplied' } } },
        };
        view.add(putIfUnchanged('stackRevision', { ...revision, Internal: { ...revision.Internal, Content } }));
      }),
  },
};

function writeOf(
  { key, change, view = () => world.view, plan }: Sample,
  origin: Origin,
  accepted: string[] = [],
): ProposedWrite {
  const live = world.named(key);
  const spec = change(live.Spec);
  const context: PlanContext = {
    specs: [spec],
    removedSpecs: [],
    predecessors: [],
    portsWithoutAddress: spec.EndpointSpec?.Ports ?? [],
    dataStore: known(undefined),
    protection: {},
    emptyPaths: new Set(),
    allowsEmptyVolumes: false,
    accepted,
    ...plan,
  };
  return { view: view(), origin, live, spec, ...(PLANNED.includes(origin) && { plan: context }) };
}

describe.each(SERVICE_RULES)('the rule $name', (rule) => {
  const sample = SAMPLES[rule.name] ?? expect.unreachable('every rule needs a sample');

  test.each(Object.entries(rule.on) as Array<[Origin, unknown]>)('has its answer for %s', (origin, answer) => {
    const write = writeOf(sample, origin);
    const { spec, obstacles } = review(write, [rule]);
    const severities = [...new Set(obstacles.map(({ severity }) => severity))];
    if (answer === 'keep') {
      expect([spec === write.spec, severities]).toEqual([false, []]);
      expect(rule.check({ ...write, spec }), 'what is kept satisfies the rule').toEqual([]);
    } else if (answer === 'ask') {
      expect([spec, severities]).toEqual([write.spec, ['omission']]);
    } else {
      expect([spec, severities]).toEqual([write.spec, answer === 'refuse' ? ['refusal'] : []]);
    }
  });

  test.each(PLANNED)('gives way to an acceptance in a %s only if it names one', (origin) => {
    const first = review(writeOf(sample, origin), [rule]);
    const offered = [...first.warnings, ...first.obstacles].flatMap(({ accept }) => accept ?? []);
    const possible = rule.check(writeOf(sample, origin)).flatMap(({ accept }) => accept ?? []);
    const write = writeOf(sample, origin, possible);
    expect(review(write, [rule])).toEqual(
      offered.length > 0 ? { spec: write.spec, warnings: [], obstacles: [] } : first,
    );
    expect(review(writeOf(sample, origin, ['guard:other', 'port:1']), [rule])).toEqual(first);
  });
});

test('no rule objects to a write that changes nothing', () => {
  for (const key of ['db', 'files', 'idle', 'web'])
    for (const origin of Object.keys(SERVICE_RULES[0]?.on ?? {}) as Origin[]) {
      const write = writeOf({ key, change: (spec) => spec }, origin);
      expect(review(write), `${key} ${origin}`).toEqual({ spec: write.spec, warnings: [], obstacles: [] });
    }
});
