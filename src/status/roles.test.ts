import { expect, test } from 'vitest';
import { StackWorld, service } from '../../test/support/control/stack-world.ts';
import {
  replicasWithDataOn,
  runCreation,
  runToCompletion,
  servicesOfStack,
  servicesToBackUp,
} from '../control/index.ts';
import { type Service, STACK_LABEL, stackId } from '../model/index.ts';
import { roleOfStack, servicesFor } from '../store/index.ts';
import { assessCluster } from './cluster-status.ts';

const PREVIEW = 'shop--preview-a';
const CLONE = 'shop--clone-0a1b2c';
/** An application from before version 0.5, when such names were not reserved. */
const NAMESAKE = 'old--preview-b';

/** Returns a cluster in which a service of each role has a volume. */
function withEveryRole(): StackWorld {
  const world = new StackWorld();
  const mountsOf = (stack: string) => [{ Type: 'volume', Source: `${stack}_data`, Target: '/data' }] as const;
  const templateOf = (stack: string) => ({ ContainerSpec: { Image: 'db:1', Mounts: mountsOf(stack) } });
  world.deploy([service('db', 'db:1', { container: { Mounts: mountsOf('shop') } })]);
  for (const Name of [PREVIEW, CLONE, NAMESAKE]) {
    const Preview = Name === NAMESAKE ? {} : { Preview: { ExpiresAt: world.clock.now() + 3_600_000 } };
    const object = { ...world.stack, ID: stackId(Name), Spec: { Name }, ...Preview };
    world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'stack', object }] }]);
    world.createService({ Name: `${Name}_db`, Labels: { [STACK_LABEL]: Name }, TaskTemplate: templateOf(Name) });
  }
  const request = { command: ['psql'], env: [], hasTerminal: false, hasInput: true };
  const context = { now: world.clock.now(), random: world.random };
  world.apply([runCreation(world.view, world.named('db'), request, context).transaction]);
  world.run(5);
  return world;
}

const stacksOf = (services: Iterable<Service>) =>
  Array.from(services, ({ Spec, Internal }) => (Internal.Run ? 'run' : Spec.Labels?.[STACK_LABEL])).sort();

test('a stack has the role that it was stored with, whatever its name is', () => {
  const { view } = withEveryRole();
  const roles = [undefined, 'shop', PREVIEW, CLONE, NAMESAKE].map((stack) => roleOfStack(view, stack));
  expect(roles).toEqual(['application', 'application', 'preview', 'clone', 'application']);
});

test('only applications are backed up', () => {
  expect(stacksOf(servicesToBackUp(withEveryRole().view))).toEqual([NAMESAKE, 'shop']);
});

test('a drain moves the data of applications and previews, and also reports runs', () => {
  const { view } = withEveryRole();
  const replicas = [...view.list('node')].flatMap((node) => replicasWithDataOn(view, node));
  expect(stacksOf(replicas.map((replica) => replica.service))).toEqual([NAMESAKE, 'shop', PREVIEW]);
  expect(stacksOf(servicesFor(view, 'drains'))).toEqual([NAMESAKE, 'run', 'shop', PREVIEW]);
});

test('a run is not among the services that the revisions of its stack contain', () => {
  const { view } = withEveryRole();
  expect(stacksOf(view.find('service', 'stack', 'shop'))).toEqual(['run', 'shop']);
  expect(stacksOf(servicesOfStack(view, 'shop').values())).toEqual(['shop']);
});

test('the status counts neither clones nor runs', () => {
  const { view, clock } = withEveryRole();
  const status = assessCluster(
    { view: () => view, storeNow: () => clock.now(), leader: () => undefined },
    {
      probes: undefined,
      own: undefined,
      permissions: undefined,
      accessWarnings: [],
      standbyResponses: new Map(),
      environment: { now: 0, sha256: (text) => text },
    },
  );
  expect(runToCompletion(status).Services.Total).toBe(3);
});
