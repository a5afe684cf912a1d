import { describe, expect, test, vi } from 'vitest';
import { ComposeWorld, POSTGRES } from '../../../../../../test/support/control/compose-world.ts';
import { service } from '../../../../../../test/support/control/stack-world.ts';
import { type Node, STACK_LABEL, type VolumeRecord, WRITABLE_FILES_LABEL } from '../../../../../model/index.ts';
import { known, unknown } from '../../../../runtime/fact.ts';
import { putIfUnchanged } from '../../../../runtime/writes.ts';
import { reviewRevision } from '../../../../services/admission/index.ts';
import type { Origin } from '../../../../services/admission/origin.ts';
import { REVISION_RULES, type RevisionRuleName } from '../../../../services/admission/rules.ts';
import type { VolumeInputs } from '../inputs.ts';
import { REVISION_CHECKS, type RevisionWrite } from './revision-checks.ts';

const app = { volumes: ['data:/data'] };
const db = { volumes: [`data:${POSTGRES.dataDirectory}`] };
const labeled = (labels: object, rest: object = {}) => ({ ...rest, deploy: { labels } });

function report(world: ComposeWorld, facts: Partial<VolumeInputs>): void {
  world.volumeInputs = { ...(world.volumeInputs ?? expect.unreachable()), ...facts };
}

function changeRecord(world: ComposeWorld, fields: Partial<VolumeRecord>): void {
  const [record = expect.unreachable()] = world.view.find('volumeRecord', 'volume', 'shop_data');
  world.commit(putIfUnchanged('volumeRecord', { ...record, ...fields }));
}

function describeNodes(world: ComposeWorld, fields: Node['Description']): void {
  for (const node of [...world.view.list('node')])
    world.commit(putIfUnchanged('node', { ...node, Description: { ...node.Description, ...fields } }));
}

/** Requests that end with one which breaks each rule. */
const SAMPLES: Record<RevisionRuleName, (world: ComposeWorld) => void> = {
  project(world) {
    world.up({ app });
    world.up({ app: { ...app, image: 'blog:1' } }, { fields: { IsNamedByFolder: true } });
  },
  'unread-images'(world) {
    report(world, { images: new Map([['shop_app', unknown('its registry is down')]]) });
    world.up({ app });
  },
  'anonymous-volumes': (world) => world.up({ app: { volumes: ['/data'], scale: 2 } }),
  'scratch-databases': (world) => world.up({ db: { scale: 2 } }),
  'added-writers'(world) {
    world.up({ app });
    world.up({ app: { ...app, scale: 2 } });
  },
  'impossible-dumps': (world) => world.up({ app: labeled({ 'ruche.backup.dump': 'true' }, app) }),
  'partial-handovers'(world) {
    world.up({ app });
    world.up({ renamed: app }, { fields: { Partial: true } });
  },
  'existing-volumes'(world) {
    report(world, { inventory: { volumes: [], unreachable: ['host1'] } });
    world.up({ app });
  },
  'data-moves'(world) {
    const files = { volumes: ['files:/files'] };
    const on = (host: string) => ({ deploy: { placement: { constraints: [`node.hostname == ${host}`] } } });
    world.up({ app: { ...app, ...on('host1') }, files: { ...files, ...on('host2') } });
    world.up({ app, files });
    world.up({ app, files }, { top: { 'x-ruche': { snapshots: '1h' } } });
  },
  'ignored-host-files'(world) {
    report(world, { ignoredPaths: [{ path: '/srv/shop/data', hostnames: ['host1'], hasFiles: false }] });
    world.up({ app });
  },
  'database-files'(world) {
    world.examineDatabases = () => ({ servers: new Map(), found: [], unread: new Map() });
    world.up({ app }, { fields: { UpgradedData: ['shop_app'] } });
  },
  hostnames(world) {
    const [{ ID: NodeID } = expect.unreachable()] = world.view.list('node');
    report(world, { inventory: { volumes: [{ NodeID, Name: 'shop_data', Stack: 'shop' }], unreachable: [] } });
    world.up({ broker: app });
  },
  'copied-passwords'(world) {
    world.up({ db: { ...db, environment: { POSTGRES_PASSWORD: 'first' } } });
    changeRecord(world, { CopiedFrom: { Stack: 'shop', Volume: 'shop_data' } });
    world.up({ db: { ...db, environment: { POSTGRES_PASSWORD: 'second' } } });
  },
  'hidden-files'(world) {
    world.up({ app });
    report(world, { images: new Map([['shop_app', known({ volumes: [], withChangedFiles: unknown('no space') })]]) });
    world.up({ app: { ...app, image: 'app:2' } });
  },
  connections: (world) =>
    world.up({ app: { networks: ['apart'] }, web: { depends_on: ['app'] } }, { top: { networks: { apart: {} } } }),
  'volume-options'(world) {
    world.up({ app });
    const driver_opts = { type: 'nfs', o: 'addr=192.0.2.1', device: ':/data' };
    world.up({ app }, { top: { volumes: { data: { driver_opts } } } });
  },
  'engine-names'(world) {
    describeNodes(world, { Engine: { EngineVersion: '26.1.5' } });
    world.createNetwork({ Name: 'proxy' });
    world.createNetwork({ Name: 'lan', Driver: 'bridge', Scope: 'swarm' });
    const [{ ID: Target } = expect.unreachable()] = world.view.byName('network', 'proxy');
    const TaskTemplate = { ContainerSpec: { Image: 'app:1', Hostname: 'api' }, Networks: [{ Target }] };
    world.createService({ Name: 'other_api', Labels: { [STACK_LABEL]: 'other' }, TaskTemplate });
    const networks = { proxy: { external: true }, lan: { external: true } };
    world.up({ api: {}, web: { networks: ['default', 'lan', 'proxy'] } }, { top: { networks } });
  },
  'ipv6-clients'(world) {
    world.createNetwork({ Name: 'ingress', Ingress: true });
    describeNodes(world, { Internal: { Ranges: [{ Kind: 'address', Prefix: '2001:db8::1/64' }] } } as never);
    inherit(world, { Ipv6Services: ['shop_web'] });
    world.up({ web: { ports: ['8080:80'] } });
  },
  'unprotected-data': (world) => world.up({ app }, { top: { 'x-ruche': { drill: '@weekly' } } }),
  'inherited-dumps'(world) {
    const dumped = labeled({ 'ruche.backup.schedule': '@daily', 'ruche.backup.command': 'dump' }, app);
    world.up({ app: dumped });
    inherit(world, { DumpServices: [world.named('app').ID] });
    world.up({ app: { ...dumped, image: 'app:2' } });
  },
  'unusable-data'(world) {
    world.up({ app });
    changeRecord(world, { Problem: 'missing' });
    world.up({ app: { ...app, image: 'app:2' } });
  },
  'second-writers'(world) {
    const ContainerSpec = {
      Image: 'app:1',
      Mounts: [{ Type: 'bind', Source: '/srv/files', Target: '/data' } as const],
    };
    const Labels = { [STACK_LABEL]: 'live', 'ruche.volume.affinity': 'require' };
    world.createService({ Name: 'live_app', Labels, TaskTemplate: { ContainerSpec } });
    world.run(10);
    world.up({ app: { volumes: ['/srv/files:/data'] } });
  },
  'unused-data'(world) {
    world.up({ app });
    world.up({ app: {} });
  },
  'empty-variables'(world) {
    world.up({ app: { environment: { KEY: 'value' } } });
    world.up({ app: { environment: { KEY: '' } } });
  },
  'missing-images'(world) {
    const ID = `sha256:${'1'.repeat(64)}`;
    world.deploy([service('web', 'web:1')], {}, { 'web:1': { Source: 'cluster', Images: [{ ID }] } as never });
    world.deploy([service('web', 'web:2')]);
    const object = { ID, Version: { Index: 0 }, Spec: { Copies: [] }, Internal: { Revision: 0 } } as never;
    world.commit({ preconditions: [], changes: [{ kind: 'put', table: 'replicatedImage', object }] });
    world.startRollback();
  },
  'converted-data'(world) {
    for (const image of ['app:1', 'app:2']) world.up({ app: { ...app, image } });
    world.startRollback();
  },
  'repeated-runs'(world) {
    world.up({ app, seed: { restart: 'no' } });
    world.up({ app });
    world.commit(putIfUnchanged('stack', { ...world.stack, JobResults: [] }));
    world.startRollback();
  },
  'writable-copies'(world) {
    const withCopy = { Labels: { [WRITABLE_FILES_LABEL]: '/settings' } };
    world.deploy([service('web', 'web:1')]);
    world.updateByHand('web', (spec) => {
      const ContainerSpec = { ...spec.TaskTemplate?.ContainerSpec, ...withCopy };
      return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } };
    });
    world.deploy([service('web', 'web:2')]);
    world.startRollback(2);
  },
  regrouping(world) {
    world.up({ app: { scale: 3 } });
    world.up({ app: { scale: 3 }, reader: { volumes: ['/var/run/docker.sock:/var/run/docker.sock:ro'] } });
  },
};

function inherit(world: ComposeWorld, fields: object): void {
  const InheritedAccess = { MetadataStacks: [], Ipv6Services: [], ...fields };
  const cluster = world.view.cluster() ?? expect.unreachable();
  world.commit(putIfUnchanged('cluster', { ...cluster, Internal: { ...cluster.Internal, InheritedAccess } }));
}

/** Runs a sample until its rule has a finding, and returns that write before anything of it is committed. */
function breakingWrite(name: RevisionRuleName): RevisionWrite {
  const check = REVISION_CHECKS[name];
  let broken: RevisionWrite | undefined;
  using _spy = vi.spyOn(REVISION_CHECKS, name).mockImplementation((write) => {
    if (check(write).length === 0) return [];
    broken = write;
    throw new Error('the rule is broken');
  });
  const world = new ComposeWorld({ app: {}, db: POSTGRES, broker: { filesDataByHostname: true } });
  expect(() => SAMPLES[name](world)).toThrow('the rule is broken');
  return broken ?? expect.unreachable();
}

describe.each(REVISION_RULES)('the rule $name', (rule) => {
  test('has its answer for each origin, and gives way only to an acceptance that it names', () => {
    const write = breakingWrite(rule.name);
    const findings = REVISION_CHECKS[rule.name](write);
    for (const [origin, answer] of Object.entries(rule.on) as Array<[Origin, unknown]>) {
      const reviewed = reviewRevision({ ...write, origin } as RevisionWrite, REVISION_CHECKS, [rule]);
      expect(reviewed, origin).toEqual(answer === 'apply' ? findings : []);
    }
    const accepted = ['guard:other', ...findings.flatMap(({ accept }) => accept ?? [])];
    const remaining = findings.filter(({ severity }) => severity !== 'omission');
    expect(reviewRevision({ ...write, accepted }, REVISION_CHECKS, [rule])).toEqual(remaining);
  });
});
