import { expect, test } from 'vitest';
import { ComposeWorld, POSTGRES } from '../../../../../../test/support/control/compose-world.ts';

const volumes = [`data:${POSTGRES.dataDirectory}`];
const newWorld = () => new ComposeWorld({ db: POSTGRES, cache: { dataStore: 'Redis' }, web: {} });

test.each([
  ['6543:6543', '"0.0.0.0:6543:6543"'],
  ['6543', '"0.0.0.0::6543"'],
  [{ target: 6543, published: 6543, mode: 'host' }, 'host_ip: 0.0.0.0'],
])('refuses the port %j of a database, and prints the line that publishes it', (port, line) => {
  const deploy = () => newWorld().up({ db: { volumes, ports: [port] } });
  expect(deploy).toThrow('it is the port of PostgreSQL');
  expect(deploy).toThrow(`write: ${line}`);
});

test('refuses any port of a cache, but not of an application', () => {
  expect(() => newWorld().up({ cache: { ports: ['7000:7000'] } })).toThrow(/port 7000 .* it is the port of Redis/);
  expect(() => newWorld().up({ web: { ports: ['7000:7000'] } })).not.toThrow();
});

test.each(['0.0.0.0', '127.0.0.1'])('publishes the port of a database on %s', (address) => {
  const world = newWorld();
  world.up({ db: { volumes, ports: [`${address}:6543:6543`] } });
  expect(world.named('db').Spec.EndpointSpec?.Ports).toMatchObject([{ PublishedPort: 6543 }]);
});

test('refuses the port of a running database whose image cannot be read', () => {
  const world = newWorld();
  world.up({ db: { volumes } });
  world.volumeInputs = undefined;
  expect(() => world.up({ db: { volumes, ports: ['6543:6543'] } })).toThrow('it is the port of PostgreSQL');
});
