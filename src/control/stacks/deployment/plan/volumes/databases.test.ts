import { expect, test } from 'vitest';
import { ComposeWorld, POSTGRES } from '../../../../../../test/support/control/compose-world.ts';
import { runCreation } from '../../../run/index.ts';

const { dataDirectory } = POSTGRES;

test('a database keeps its recorded directory while its image cannot be read', () => {
  const world = new ComposeWorld({ db: POSTGRES });
  const db = { volumes: [`data:${dataDirectory}`] };
  world.up({ db });
  world.volumeInputs = undefined;
  world.up({ db });
  expect(world.named('db').Spec.Labels?.['ruche.database.directory']).toBe(dataDirectory);
});

test.each([{ mode: 'global' }, { replicas: 2 }, { labels: { 'ruche.volume.affinity': 'none' } }])(
  'a database with %j is refused an anonymous volume, unless a label accepts that',
  (deploy) => {
    const world = new ComposeWorld({ db: POSTGRES });
    expect(() => world.up({ db: { deploy } })).toThrow(`ruche.volume.ignore: ${dataDirectory}`);
    world.up({ db: { deploy: { ...deploy, labels: { ...deploy.labels, 'ruche.volume.ignore': dataDirectory } } } });
  },
);

test.each([
  [undefined, 1],
  ['mq', 0],
])('a broker with the hostname %s gets %i questions before it adopts data', (hostname, count) => {
  const world = new ComposeWorld({ mq: { filesDataByHostname: true } });
  const [{ ID: NodeID } = expect.unreachable()] = world.view.list('node');
  const inventory = { volumes: [{ NodeID, Name: 'shop_data', Stack: 'shop' }], unreachable: [] };
  world.volumeInputs = { ...(world.volumeInputs ?? expect.unreachable()), inventory };
  const { questions } = world.up({ mq: { hostname, volumes: ['data:/var/lib/rabbitmq'] } });
  expect(questions.filter((message) => message.includes('gets a new hostname'))).toHaveLength(count);
});

test('a database whose directory is in no volume is refused, unless a label accepts that', () => {
  const world = new ComposeWorld({ db: { ...POSTGRES, dataDirectory: '/pgdata' } });
  const db = { volumes: [`data:${dataDirectory}`], environment: { PGDATA: '/pgdata' } };
  expect(() => world.up({ db })).toThrow(/\/pgdata is in no volume.*ruche\.volume\.ignore: \/pgdata/);
  world.up({ db: { ...db, deploy: { labels: { 'ruche.volume.ignore': '/pgdata' } } } });
});

test('two databases are refused one directory, but may share a volume', () => {
  const volumes = [`data:${dataDirectory}`];
  const services = { db: { volumes }, copy: { volumes } };
  expect(() => new ComposeWorld({ db: POSTGRES, copy: POSTGRES }).up(services)).toThrow('the same directory as');
  const below = (name: string) => ({ ...POSTGRES, dataDirectory: `${dataDirectory}/${name}` });
  new ComposeWorld({ db: below('a'), copy: below('b') }).up(services);
});

test('a run of a database may start a client, but no second server', () => {
  const world = new ComposeWorld({ db: POSTGRES });
  world.up({ db: { volumes: [`data:${dataDirectory}`] } });
  const run = (command: string[], entrypoint?: string) => {
    const request = { command, entrypoint, env: [], hasTerminal: false, hasInput: false };
    return () => runCreation(world.view, world.named('db'), request, world.context);
  };
  expect(run(['postgres'])).toThrow('a second database server');
  expect(run(['-c', 'work_mem=1MB'])).toThrow('a second database server');
  expect(run(['-c', 'exec postgres'], 'sh')).toThrow('a second database server');
  expect(run(['psql', '-h', 'db', 'postgres'])).not.toThrow();
});

test.each(['UpdateConfig', 'RollbackConfig'])('the docker CLI cannot make a database start first in %s', (key) => {
  const world = new ComposeWorld({ db: POSTGRES });
  world.up({ db: { volumes: [`data:${dataDirectory}`] } });
  const update = () => world.updateByHand('db', (spec) => ({ ...spec, [key]: { Order: 'start-first' } }));
  expect(update).toThrow('two PostgreSQL servers would open');
});
