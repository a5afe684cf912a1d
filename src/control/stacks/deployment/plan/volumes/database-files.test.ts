// @slow

import { expect, test, vi } from 'vitest';
import { ComposeWorld } from '../../../../../../test/support/control/compose-world.ts';
import { type DatabaseName, databaseOf, parseServer, withBranch } from '../../../../../model/index.ts';
import { known } from '../../../../runtime/fact.ts';
import { timeOfDay } from '../../../../runtime/write-context.ts';
import { putIfUnchanged } from '../../../../runtime/writes.ts';
import { canRollBack, type DeploymentPlan } from '../../index.ts';
import { withLatestRecord } from '../../revisions/lookup.ts';
import { adviseManualRollback } from '../../rollout/fail-deployment.ts';
import { changedDatabases, databaseQueries } from './database-files.ts';

const [HOME, OLD_PATH] = ['/var/lib/postgresql', '/var/lib/postgresql/data'];

type ServiceKeys = { readonly [key: string]: unknown; readonly environment?: Record<string, string> };

class DatabaseWorld extends ComposeWorld {
  /** The data directory in the volume, and the server that has written it. */
  data: { readonly path: string; readonly server: string } | undefined;
  unread = new Map<string, string>();

  override examineDatabases({ proposed, submission }: DeploymentPlan) {
    const changes = changedDatabases(proposed, submission.changes).flatMap((change) => {
      const server = databaseOf(change.desired.Spec);
      return server === undefined ? [] : { change, server };
    });
    const { path = '', server: writer = '' } = this.data ?? {};
    const server = parseServer(writer);
    const found = changes
      .flatMap((each) => databaseQueries(proposed, each.change, each.server))
      .flatMap(({ service, target }) => (server === undefined ? [] : { service, directory: target + path, server }));
    return { servers: new Map(changes.map((each) => [each.change.name, each.server])), found, unread: this.unread };
  }

  /** The services for which the next deployments get `--upgrade-data`. */
  upgradedData: string[] | undefined;

  override start(...[services, rest, pins]: Parameters<ComposeWorld['start']>) {
    return super.start(services, { ...rest, ...(this.upgradedData && { UpgradedData: this.upgradedData }) }, pins);
  }

  /** Deploys a release such as `PostgreSQL 17`, with the paths of its official image. */
  release(text: string, db: ServiceKeys = {}, key = 'db', fields = {}) {
    const [database, databaseVersion] = text.split(' ') as [DatabaseName, string];
    const isVersioned = database === 'PostgreSQL' && Number(databaseVersion) >= 18;
    const volume = database === 'PostgreSQL' ? (isVersioned ? HOME : OLD_PATH) : '/var/lib/mysql';
    const dataDirectory = db.environment?.PGDATA ?? (isVersioned ? `${HOME}/${databaseVersion}/docker` : volume);
    const image = { volumes: [volume], withChangedFiles: known([]), database, databaseVersion, dataDirectory };
    this.volumeInputs = {
      ...(this.volumeInputs ?? expect.unreachable()),
      images: new Map([[`shop_${key}`, known(image)]]),
    };
    const keys = { image: `${database.toLowerCase()}:${databaseVersion}`, volumes: [`data:${volume}`], ...db };
    return this.up({ [key]: keys }, { fields });
  }
}

function worldWith(server: string, db = {}): DatabaseWorld {
  const world = new DatabaseWorld();
  world.release(server, db);
  world.data = { path: '', server };
  return world;
}

test.each([
  ['PostgreSQL 15', 'PostgreSQL 17', 'run: ruche deploy --upgrade-data db'],
  ['PostgreSQL 17', 'PostgreSQL 15', 'keep the image that has written it'],
  ['MariaDB 11.4', 'MariaDB 10.11', 'keep the image that has written it'],
  ['MySQL 8.4', 'MariaDB 11.4', 'cannot open the data of MySQL 8.4'],
  ['MySQL 8.0', 'MySQL 9.6', 'deploy MySQL 8.4 first'],
])('the data of %s is refused to %s, also while the service is stopped', (from, to, advice) => {
  const world = worldWith(from);
  expect(() => world.release(to)).toThrow(advice);
  world.release(from, { deploy: { replicas: 0 } });
  expect(() => world.release(to)).toThrow(`cannot open the data of ${from}`);
});

test.each([
  ['MariaDB 10.11', 'MariaDB 11.4'],
  ['MySQL 8.4', 'MySQL 9.6'],
])('%s can be followed by %s', (from, to) => {
  expect(worldWith(from).release(to).questions).toEqual([]);
});

test('the files decide, and not what an earlier deployment has recorded', () => {
  const world = worldWith('PostgreSQL 15', { deploy: { replicas: 1 } });
  world.release('PostgreSQL 15', { deploy: { replicas: 0 } });
  world.data = { path: '', server: 'PostgreSQL 17' };
  expect(world.release('PostgreSQL 17').questions).toEqual([]);
});

test('an image that upgrades its data can opt out, but not of a downgrade', () => {
  const deploy = { labels: { 'ruche.database': 'self-upgrading' } };
  const world = worldWith('PostgreSQL 15');
  expect(() => world.release('PostgreSQL 14', { deploy })).toThrow('cannot open');
  expect(world.release('PostgreSQL 17', { deploy }).questions).toEqual([]);
});

test.each([
  ['before', 'rolled-back', '15', 'Repeat the upgrade'],
  ['after', 'failed', '17', 'cannot open the upgraded data'],
])('an upgrade that fails on a copy from %s its switch ends as %s', (when, state, version, note) => {
  const world = worldWith('PostgreSQL 15');
  const beforeUpgrade = timeOfDay(world.view, world.now);
  world.upgradedData = ['shop_db'];
  const finish = vi.spyOn(world, 'finish').mockReturnValueOnce({ ...world.record, State: 'succeeded' });
  world.release('PostgreSQL 17');
  finish.mockRestore();
  for (let second = 0; !world.stack.Deployment.Upgrades?.[0]?.IsSwitched; second++) {
    expect(second).toBeLessThan(60);
    world.step();
  }

  world.step();
  const [record = expect.unreachable()] = world.view.find('volumeRecord', 'volume', 'shop_data');
  const now = timeOfDay(world.view, world.now);
  const failover = { Generation: record.Generation, At: now, From: { Time: when === 'before' ? beforeUpgrade : now } };
  world.commit(putIfUnchanged('volumeRecord', { ...record, Branches: withBranch(record.Branches, failover) }));
  world.cancel();
  const { State, Notes = [] } = world.finish(() => world.step());
  expect([State, databaseOf(world.named('db').Spec)?.version]).toEqual([state, version]);
  expect(Notes).toContainEqual(expect.stringContaining(note));
});

test('PostgreSQL 18 is refused the mount of earlier versions, with the line that works', () => {
  const volumes = [`data:${OLD_PATH}`];
  const advice = `mount volume shop_data at ${HOME} instead`;
  expect(() => new DatabaseWorld().release('PostgreSQL 18', { volumes })).toThrow(advice);
  const world = worldWith('PostgreSQL 17');
  expect(() => world.release('PostgreSQL 18', { volumes })).toThrow(
    `${advice}, and run: ruche deploy --upgrade-data db`,
  );
  expect(() => world.release('PostgreSQL 18')).toThrow('run: ruche deploy --upgrade-data db');
});

test('a database without a named volume gets the lines with which PostgreSQL 18 finds its data', () => {
  const world = worldWith('PostgreSQL 17', { volumes: [] });
  expect(() => world.release('PostgreSQL 18', { volumes: [] })).toThrow(
    `PGDATA=${OLD_PATH}, and ${OLD_PATH} under volumes`,
  );
  const advised = { volumes: [OLD_PATH], environment: { PGDATA: OLD_PATH } };
  expect(() => world.release('PostgreSQL 18', advised)).toThrow(
    /cannot open the data of PostgreSQL 17.*--upgrade-data db/,
  );
});

test('recognizing a database that already runs restarts no task', () => {
  const world = new DatabaseWorld();
  world.up({ db: { image: 'postgresql:17', volumes: [`data:${OLD_PATH}`] } });
  const tasks = () => world.running(world.named('db').ID).map(({ ID }) => ID);
  const before = tasks();
  world.release('PostgreSQL 17');
  expect([databaseOf(world.named('db').Spec)?.version, tasks()]).toEqual(['17', before]);
});

test.each(['MARIADB_RANDOM_ROOT_PASSWORD', 'MYSQL_RANDOM_ROOT_PASSWORD', 'MARIADB_ROOT_PASSWORD_HASH'])(
  'built-in dumps are refused with %s, because they would have no accounts',
  (variable) => {
    const labels = { 'ruche.backup.dump': 'true', 'ruche.backup.schedule': 'off' };
    const release = (value: string, more = {}) =>
      new DatabaseWorld().release('MariaDB 11.4', {
        environment: { [variable]: value },
        deploy: { labels: { ...labels, ...more } },
      });
    expect(() => release('yes')).toThrow(`replace ${variable} with MYSQL_ROOT_PASSWORD`);
    expect(() => release('')).not.toThrow();
    expect(() => release('yes', { 'ruche.backup.command': 'mariadb-dump shop' })).not.toThrow();
  },
);

test('built-in dumps are refused with the cause if the image cannot be read', () => {
  const world = new DatabaseWorld();
  world.volumeInputs = { ...(world.volumeInputs ?? expect.unreachable()), images: new Map() };
  const labels = { 'ruche.backup.dump': 'true', 'ruche.backup.schedule': 'off' };
  const db = { image: 'mysql:8.4', volumes: ['data:/var/lib/mysql'], deploy: { labels } };
  expect(() => world.up({ db })).toThrow(/cannot read the image mysql:8.4.*ruche registry login/);
});

test.each([
  ['MySQL 8.4', false],
  ['MySQL 9.6', true],
])('after a failed release from %s to MySQL 9.6, a plain rollback is advised: %s', (from, isAdvised) => {
  const world = worldWith(from);
  world.release('MySQL 9.6', { image: 'mysql:9.6.1' });
  const stack = withLatestRecord(world.stack, { State: 'failed', RollbackTo: 1 });
  const advice = JSON.stringify(adviseManualRollback(world.view, stack));
  expect([advice.includes('roll back only the code'), canRollBack(world.view, stack)]).toEqual([isAdvised, isAdvised]);
});

test('a mount that the volume of the image would hide is refused, also while the service is stopped', () => {
  const world = worldWith('PostgreSQL 17');
  const advice = `volume shop_data at ${HOME}; mount that at ${OLD_PATH} instead`;
  expect(() => world.release('PostgreSQL 17', { volumes: [`data:${HOME}`] })).toThrow(advice);
  const fields = { AllowsEmptyVolumes: true };
  expect(() => world.release('PostgreSQL 17', { volumes: [`data:${HOME}`] }, 'db', fields)).toThrow(advice);
  world.release('PostgreSQL 17', { deploy: { replicas: 0 } });
  expect(() => world.release('PostgreSQL 17', { volumes: [`data:${HOME}`] })).toThrow(advice);
});

test('a database can get another volume, and mount its former one elsewhere', () => {
  const volumes = [`files:${OLD_PATH}`, 'data:/former'];
  const world = worldWith('PostgreSQL 15');
  expect(() => world.release('PostgreSQL 17', { volumes })).toThrow('restore that dump');
  expect(() => world.release('PostgreSQL 17', { volumes }, 'db', { AllowsEmptyVolumes: true })).not.toThrow();
});

test('a database does not start empty because both its volume and the path of its data change', () => {
  const world = worldWith('PostgreSQL 17');
  expect(() => world.release('PostgreSQL 18', { volumes: [`files:${HOME}`] })).toThrow('--allow-empty-volumes');
});

test('a renamed service is compared with the data that it takes over', () => {
  const world = worldWith('PostgreSQL 17');
  expect(() => world.release('PostgreSQL 15', {}, 'pg')).toThrow('cannot open the data of PostgreSQL 17');
  expect(() => world.release('PostgreSQL 18', {}, 'pg')).toThrow('cannot open the data of PostgreSQL 17');
  expect(world.release('PostgreSQL 17', {}, 'pg').questions).toEqual([]);
});

test('data that cannot be read blocks another release of its server, but no other change and no rollback', () => {
  const world = new DatabaseWorld();
  world.release('MariaDB 11.4');
  world.unread.set('shop_db', 'host1 is not ready');
  expect(() => world.release('MariaDB 11.8')).toThrow('can open its data, because host1 is not ready');
  world.release('MariaDB 11.4', { environment: { TZ: 'UTC' } });
  world.up({ other: {} });
  const { warnings } = world.startRollback();
  expect(warnings.map(({ message }) => message)).toContainEqual(expect.stringContaining('host1 is not ready'));
});
