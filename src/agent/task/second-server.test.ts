import { expect, test } from 'vitest';
import type { ContainerInspect } from '../../engine/index.ts';
import { TASK_ID_LABEL } from '../../model/index.ts';
import { refuseSecondServer } from './second-server.ts';

const DATA = '/var/lib/postgresql/data';
const volume = { Name: 'data', Source: '/var/lib/docker/volumes/data/_data', Destination: DATA, RW: true };

function start(Source: string, { Config = {}, ...fields }: { Config?: object; [field: string]: unknown }) {
  const other = {
    Name: '/old-db-1',
    State: { Running: true },
    Config: { Env: ['PG_MAJOR=15', `PGDATA=${DATA}`], Entrypoint: null, Cmd: ['postgres'], ...Config },
    Mounts: [volume],
    ...fields,
  };
  return () => refuseSecondServer(DATA, [{ Source, Target: DATA }], [other as unknown as ContainerInspect]);
}

const stopped = (Name: string) => ({ State: { Running: false }, HostConfig: { RestartPolicy: { Name } } });

test.each([
  ['the same volume', 'data', {}],
  ['the same host path', '/srv/pg/', { Mounts: [{ Source: '/srv/pg', Destination: DATA, RW: true }] }],
  ['a parent path', '/srv/data', { Mounts: [{ Source: '/srv', Destination: '/var/lib/postgresql', RW: true }] }],
  ['the volume, which starts again with the engine', 'data', stopped('always')],
])('a database waits for another server on %s', (_what, source, other) => {
  expect(start(source, other)).toThrow(/the container old-db-1 .*: docker stop old-db-1 && docker rm old-db-1$/);
});

test.each([
  ['a server with another volume', 'other', {}],
  ['a stopped server', 'data', stopped('unless-stopped')],
  ['a backup tool with the same image', 'data', { Config: { Cmd: ['sleep', 'infinity'] } }],
  ['a server in another directory', 'data', { Config: { Env: ['PG_MAJOR=15', `PGDATA=${DATA}/two`] } }],
  ['a task', 'data', { Config: { Labels: { [TASK_ID_LABEL]: 'task1' } } }],
])('a database starts beside %s', (_what, source, other) => {
  expect(start(source, other)).not.toThrow();
});
