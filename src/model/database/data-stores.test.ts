import { expect, test } from 'vitest';
import { findDataStore } from './database.ts';

const official = (...Cmd: string[]) => ({ Entrypoint: ['docker-entrypoint.sh'], Cmd });
const running = (...Args: string[]) => ({ TaskTemplate: { ContainerSpec: { Args } } });

test.each([
  [[], { ...official('postgres'), Env: ['PG_MAJOR=17'] }, 'PostgreSQL'],
  [[], official('mongod'), 'MongoDB'],
  [[], official('/opt/couchdb/bin/couchdb'), 'CouchDB'],
  [['--port', '7000'], official('redis-server'), 'Redis'],
  [['sh', '-c', 'mkdir -p /data && exec valkey-server /etc/valkey.conf\n'], {}, 'Valkey'],
  [['redis-cli', '-h', 'cache'], official('redis-server'), undefined],
  [['--store', 'memcached'], official('node'), undefined],
  [['sh', '-c', 'redis-server & node app.js'], official('node'), undefined],
])('the command %j in the image %j starts %s', (command, image, product) => {
  expect(findDataStore(running(...command), image)).toBe(product);
});

test('a label says that a service is no data store', () => {
  expect(findDataStore({ Labels: { 'ruche.database': 'off' } }, official('mongod'))).toBeUndefined();
});
