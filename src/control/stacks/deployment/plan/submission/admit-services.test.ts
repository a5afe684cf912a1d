import { describe, expect, test } from 'vitest';
import { ComposeWorld } from '../../../../../../test/support/control/compose-world.ts';
import {
  guardsOf,
  httpRoutes,
  payloadOf,
  portsOnAllAddresses,
  type ServiceSpec,
  servedRoutes,
} from '../../../../../model/index.ts';
import { contentOf } from '../../revisions/lookup.ts';
import { manualChanges } from '../effects/change-effects.ts';

const ALLOW = '192.0.2.0/24';

function route(options: Record<string, string> = {}, group = ''): Record<string, string> {
  const all = Object.entries({ host: 'shop.test', port: '80', tls: 'off', ...options });
  return Object.fromEntries(all.map(([name, value]) => [`ruche.http.${group && `${group}.`}${name}`, value]));
}

const labeled = (labels: object, rest: object = {}) => ({ deploy: { labels }, ...rest });

function cluster(): ComposeWorld {
  const world = new ComposeWorld({ web: {}, db: {}, auth: {} });
  world.createNetwork({ Name: 'ingress', Ingress: true });
  return world;
}

const guards = (world: ComposeWorld, key = 'web') => httpRoutes(world.named(key).Spec.Labels).map(guardsOf);
const openPorts = (world: ComposeWorld, key: string) =>
  portsOnAllAddresses(world.named(key).Spec).map((port) => port.PublishedPort);

describe('the guard of a route', () => {
  const admin = route({ path: '/admin', allow: ALLOW }, 'admin');

  test.each([
    ['its label', route({ allow: ALLOW }), { web: labeled(route()) }],
    ['its label and its host', route({ allow: ALLOW }), { web: labeled(route({ host: 'new.test' })) }],
    ['the name of its group', route({ allow: ALLOW }), { web: labeled(route({}, 'main')) }],
    ['its service', route({ allow: ALLOW }), { renamed: labeled(route()) }],
    [
      'a part of its paths',
      route({ allow: ALLOW }),
      { web: labeled(route({ allow: ALLOW })), api: labeled(route({ path: '/api' })) },
    ],
    ['itself, to a route for the same server', { ...route(), ...admin }, { web: labeled(route()) }],
  ])('cannot be dropped by losing %s', (_what, labels, services) => {
    const world = cluster();
    world.up({ web: labeled(labels) });
    expect(() => world.up(services)).toThrow(/would lose its allowlist.*allow: "off"/);
  });

  test.each([
    ['the value off', route({ allow: ALLOW }), { web: labeled(route({ allow: 'off' })) }],
    ['the removal of the route', route({ allow: ALLOW }), { web: {} }],
    ['the removal of a route whose requests then go to another server', admin, { web: {}, site: labeled(route()) }],
  ])('ends with %s', (_what, labels, services) => {
    const world = cluster();
    world.up({ web: labeled(labels) });
    world.up(services);
    expect(guards(world).flat()).toEqual([]);
  });

  test.each([
    [true, { ...admin, ...route({ path: '/v1', 'strip-path': 'true' }) }],
    [true, { ...route(), ...route({ path: '/admin', allow: ALLOW, 'strip-path': 'true' }, 'admin') }],
    [false, { ...admin, ...route({ path: '/v1', 'strip-path': 'true', allow: 'off' }) }],
    [false, { ...admin, ...route({ path: '/v1', 'strip-path': 'true', port: '81' }) }],
    [
      false,
      {
        ...admin,
        ...route({ path: '/v1', 'strip-path': 'true' }),
        ...route({ path: '/v1/admin', allow: ALLOW }, 'both'),
      },
    ],
    [false, { ...admin, ...route() }],
  ])('is bypassed by strip-path: %s for %j', (isRefused, labels) => {
    const deploy = expect(() => cluster().up({ web: labeled(labels) }));
    if (isRefused) deploy.toThrow('with strip-path');
    else deploy.not.toThrow();
  });

  test('lasts until the last task of the earlier version is gone', () => {
    const world = cluster();
    world.up({ web: labeled(route({ allow: ALLOW })) });
    const { ID, Spec } = world.named('web');
    const [old] = world.taskIds('web');
    const served = () =>
      servedRoutes(world.service(ID))
        .filter(({ Hosts }) => Hosts.length > 0)
        .map(guardsOf);
    const ContainerSpec = { ...Spec.TaskTemplate?.ContainerSpec, Image: 'slow:1' };
    const Labels = { ...Spec.Labels, 'ruche.http.allow': 'off' };
    world.updateByHand('web', () => ({ ...Spec, Labels, TaskTemplate: { ...Spec.TaskTemplate, ContainerSpec } }));
    expect([world.running(ID).map((task) => task.ID), served()]).toEqual([[old], [['ruche.http.allow']]]);
    world.run(180);
    expect([served(), world.service(ID).Internal.RouteTransfer]).toEqual([[[]], undefined]);
  });

  test('stays in a rollback with its password and its authentication service, unless the user gives it up', () => {
    const world = cluster();
    world.up({ web: labeled(route(), { command: 'first' }) });
    const guarded = route({ 'basic-auth': 'secret:shop_users', 'forward-auth': 'http://auth:80/check' });
    const services = {
      web: labeled(guarded, { command: 'second' }),
      auth: labeled(route({ host: 'auth.test' }), { depends_on: ['db'] }),
      db: {},
      other: {},
    };
    world.up(services, {
      top: { secrets: { users: { file: './users' } } },
      files: { users: 'alice:a-long-example-password' },
    });

    const { warnings } = world.startRollback(1);
    expect(world.finish().State).toBe('succeeded');
    expect(warnings.map(({ accept }) => accept)).toContain('guard:shop_web');
    expect([world.containerOf('web').Args, guards(world)]).toEqual([
      ['first'],
      [['ruche.http.basic-auth', 'ruche.http.forward-auth']],
    ]);
    expect(Object.keys(world.images)).toEqual(['auth', 'db', 'web']);
    world.rollBack(1, ['guard:shop_web']);
    expect([guards(world), Object.keys(world.images)]).toEqual([[[]], ['web']]);
  });

  test('keeps only its own paths closed in a rollback to the time before its route', () => {
    const world = cluster();
    world.up({ web: labeled(route()) });
    world.up({ web: labeled({ ...route(), ...admin }, { command: 'second' }) });
    world.rollBack(1);
    expect(guards(world)).toEqual([[], ['ruche.http.allow']]);
  });
});

describe('a published port', () => {
  const web = labeled(route());

  test('needs an address in a stack with a route, unless it is open already', () => {
    const world = cluster();
    world.up({ db: { ports: ['6333:6333'] } });
    world.up({ web, db: { ports: ['6333:6333'] } });
    expect(() => world.up({ web, db: { ports: ['6333:6333', '6334:6334'] } })).toThrow('write: "0.0.0.0:6334:6334"');
    world.up({ web, db: { ports: ['6333:6333', '0.0.0.0:6334:6334'] } });
    expect(openPorts(world, 'db')).toEqual([6333, 6334]);
  });

  test('does not leave the loopback address by a deployment, a rollback or an update', () => {
    const world = cluster();
    world.up({ db: { ports: ['6333:6333'], command: 'first' } });
    const { EndpointSpec = {} } = world.named('db').Spec;
    world.up({ db: { ports: ['127.0.0.1:6333:6333'], command: 'second' } });
    expect(() => world.up({ db: { ports: ['6333:6333'] } })).toThrow('only one address');
    const fromFile = (spec: ServiceSpec) => ({
      ...spec,
      EndpointSpec,
      TaskTemplate: { ContainerSpec: { Image: 'app:1' } },
    });
    expect(() => world.updateByHand('db', fromFile)).toThrow('ruche.ports.unguarded=6333');
    expect(world.rollBack(1).State).toBe('succeeded');
    expect([openPorts(world, 'db'), world.named('db').Spec.EndpointSpec?.Ports?.length]).toEqual([[], 1]);
    world.rollBack(1, ['port:6333']);
    expect(openPorts(world, 'db')).toEqual([6333]);
  });

  test('returns in a rollback if the release has only changed its number', () => {
    const world = cluster();
    for (const port of [8000, 8001]) world.up({ web, db: { ports: [`0.0.0.0:${port}:80`] } });
    world.rollBack(1);
    expect(openPorts(world, 'db')).toEqual([8000]);
  });
});

test('one refusal lists a dropped guard, a dropped backup and a renamed volume', () => {
  const world = cluster();
  world.up(
    { web: labeled(route({ allow: ALLOW })), db: { volumes: ['data:/data'] } },
    { top: { 'x-ruche': { backup: '@daily' } } },
  );
  expect(() => world.up({ web: labeled(route()), db: { volumes: ['files:/data'] } })).toThrow(
    /3 reasons.*--allow-empty-volumes.*backup: off.*allow: "off"/s,
  );
});

describe('a stack whose services have been removed', () => {
  const top = { 'x-ruche': { backup: '@daily' } };
  const db = { volumes: ['data:/data'] };
  const services = { web: labeled(route({ allow: ALLOW })), db: { ...db, ports: ['127.0.0.1:6333:6333'] } };

  function removedBy(client: string): ComposeWorld {
    const world = cluster();
    world.up({ web: labeled(route()), db: { ...db, ports: ['0.0.0.0:6333:6333'] } });
    world.up(services, { top });
    if (client === 'ruche') world.remove();
    else for (const key of ['web', 'db']) world.removeService(world.named(key).ID);
    world.run(30);
    return world;
  }

  test.each(['ruche', 'docker'])('by %s still has its guard, its backups and its data', (client) => {
    const world = removedBy(client);
    expect(() => world.up({ web: labeled(route()), db: { volumes: ['files:/data'] } })).toThrow(
      /3 reasons.*--allow-empty-volumes.*backup: off.*allow: "off"/s,
    );
    expect(() => world.up({ renamed: db })).toThrow('backup: off');
    expect(world.up(services, { top }).omissions).toEqual([]);
  });

  test('keeps its guard and its closed port in a rollback', () => {
    const world = removedBy('docker');
    expect(world.rollBack(1).State).toBe('succeeded');
    expect([guards(world), openPorts(world, 'db')]).toEqual([[['ruche.http.allow']], []]);
  });
});

test('a first deployment that has failed gives the stack nothing', () => {
  const world = cluster();
  world.up({ web: labeled(route({ allow: ALLOW }), { image: 'crash:1' }) }, { state: 'failed' });
  world.removeService(world.named('web').ID);
  world.up({ web: labeled(route()) });
  expect(guards(world)).toEqual([[]]);
});

test('a rollback keeps the newest content of a secret, and a deployment asks before it returns', () => {
  const world = cluster();
  const deploy = (command: string, key: string) =>
    world.up({ web: { command, secrets: ['key'] } }, { top: { secrets: { key: { file: './key' } } }, files: { key } });
  const content = () => {
    const [{ SecretID = '' } = {}] = world.containerOf('web').Secrets ?? [];
    return atob(payloadOf(world.view.get('secret', SecretID) ?? expect.unreachable()).Data);
  };
  expect([deploy('first', 'leaked').omissions, deploy('second', 'new').omissions]).toEqual([[], []]);
  world.rollBack(1);
  expect([world.containerOf('web').Args, content()]).toEqual([['first'], 'new']);
  world.rollBack(1, ['secret:shop_key']);
  expect(content()).toBe('leaked');
  deploy('third', 'newest');
  expect(deploy('third', 'leaked').omissions).toEqual(['secret:shop_key']);
});

test('what a rollback keeps is not taken for the change of another command', () => {
  const world = cluster();
  const fields = { Checkout: { Project: { Texts: { 'compose.yaml': '' } } } };
  world.up({ web: labeled(route()) }, { fields });
  world.up({ web: labeled(route({ allow: ALLOW }), { image: 'app:2' }) }, { fields });
  world.rollBack(1);
  expect(Object.keys(contentOf(world.view, world.stack, 3).Inputs?.DeclaredSpecs ?? {})).toEqual(['shop_web']);
  expect(manualChanges(world.view, world.stack)).toEqual([]);
});

describe('a replaced content of a secret', () => {
  const top = { secrets: { key: { file: './key' } } };
  const release = (world: ComposeWorld, key: string, web = {}, state: 'succeeded' | 'rolled-back' = 'succeeded') =>
    world.up({ web: { secrets: ['key'], ...web } }, { top, files: { key }, state }).omissions;

  test('needs an answer each time that it returns', () => {
    const world = cluster();
    const asked = ['A', 'B', 'A', 'B', 'C'].map((key) => release(world, key).length);
    expect(asked).toEqual([0, 0, 1, 1, 0]);
  });

  test('needs an answer after its version has ended with its revision', () => {
    const world = cluster();
    release(world, 'A');
    for (let number = 0; number < 12; number++) release(world, 'B', { image: `app:${number}` });
    expect(world.view.count('secret')).toBe(1);
    expect(release(world, 'A')).toEqual(['secret:shop_key']);
  });

  test('is not what a failed deployment has tried', () => {
    const world = cluster();
    release(world, 'A');
    release(world, 'B', { image: 'crash:1' }, 'rolled-back');
    expect(release(world, 'B')).toEqual([]);
  });
});
