// Real servers in user namespaces. Their files have the same owners in the task, on the disk and in every copy.
import { existsSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { ID_MAPPING } from '../../../src/os/index.ts';
import { commandsOn, requiresRestic } from '../../support/backups.ts';
import { succeed } from '../../support/command.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { importPostgres, requiresPostgres } from '../../support/postgres.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { healthcheckInstruction, SHORT_WAIT_FLAGS } from '../../support/short-waits.ts';
import { skipUnless } from '../../support/skip.ts';

const NGINX = '/usr/sbin/nginx';
const HOST_PROGRAMS = ['/usr', '/lib', '/lib64']
  .filter(existsSync)
  .map((path) => `--mount type=bind,ro,src=${path},dst=${path}`);
/** Only the worker processes can read and write the site, and the master process owns the log. */
const START_NGINX = `echo www:x:33:34::/: >>/etc/passwd; echo www:x:34: >>/etc/group; mkdir -p /var/lib/nginx
[ -d /data/site ] || install -d -m 700 -o www -g www /data/site
echo 'daemon off; user www; pid /tmp/pid; events {}
http { access_log /data/log; server { listen 80; root /data/site; dav_methods PUT; } }' >/tmp/config
exec ${NGINX} -e /dev/stderr -c /tmp/config`;

const servers = [
  {
    name: 'postgres',
    requirements: requiresPostgres,
    options: ['--stop-signal SIGINT postgres:15'],
    write: (text: string) => `psql -c "drop table if exists note; create table note as select '${text}'"`,
    read: 'psql -Atc "table note"',
    owners: ['999:999'],
  },
  {
    name: 'nginx',
    requirements: skipUnless(existsSync(NGINX), `requires ${NGINX}`),
    options: [...HOST_PROGRAMS, 'busybox sh -ec', [START_NGINX]],
    write: (text: string) =>
      `printf 'PUT /note HTTP/1.0\\r\\nContent-Length: ${text.length}\\r\\n\\r\\n${text}' | nc 127.0.0.1 80 | grep '^HTTP/1.1 20'`,
    read: 'wget -qO- 127.0.0.1/note',
    owners: ['0:0', '33:34'],
  },
];

describe('a volume of a task in a user namespace', requiresRestic, () => {
  let swarm: LabSwarm;
  let directory: string;
  const { ruche, docker, runningTask } = commandsOn(() => swarm.socketOf('node1'));

  async function ownersOnDisk(node: string, volume: string): Promise<string[]> {
    const path = await commandsOn(() => swarm.socketOf(node)).docker(`volume inspect -f {{.Mountpoint}} ${volume}`);
    const owners = await succeed('find', [path, '-printf', '%U:%G\\n']);
    return [...new Set(owners.split('\n'))].sort();
  }

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-owners-'));
    const [repository, password] = [join(directory, 'repository'), join(directory, 'password')];
    await writeFile(password, 'sesame');
    await createFastRepository(repository, password);
    swarm = await LabSwarm.up('owners', { managers: 1, workers: 1, heartbeat: 'long' });
    await ruche(`backup repository set ${repository} --password-file ${password}`);
  });
  afterAll(async () => {
    await swarm?.down();
    await rm(directory, { recursive: true, force: true });
  });

  for (const { name, requirements, options, write, read, owners } of servers)
    test(`keeps the owners of ${name} in a backup, a restore and a move`, requirements, async () => {
      const volume = `${name}-data`;
      const inside = (script: string) => ruche(`exec -n ${name} sh -c`, [script]);
      const expectNote = async (text: string) => {
        await expect.poll(() => inside(read)).toBe(text);
        expect(await inside('cat /proc/1/uid_map')).toContain(String(ID_MAPPING.hostID));
        expect(await ownersOnDisk((await runningTask(name)).node, volume)).toEqual(owners);
      };
      if (name === 'postgres')
        await importPostgres(swarm.socketOf('node1'), 'postgres:15', healthcheckInstruction('pg_isready'));
      await docker(
        `service create -q --no-resolve-image --name ${name} ${SHORT_WAIT_FLAGS} --label ruche.volume.affinity=require`,
        `--mount src=${volume},dst=/data`,
        ...options,
      );
      await inside(write('saved'));
      await expectNote('saved');

      await ruche(`backup now ${name}`);
      await inside(write('discarded'));
      await ruche(`volume restore ${volume} --snapshot latest --yes`);
      await expectNote('saved');

      await inside(write('moved'));
      const target = (await runningTask(name)).node === 'node1' ? 'node2' : 'node1';
      await ruche(`volume move ${name} ${target} --yes`);
      expect((await runningTask(name)).node).toBe(target);
      await expectNote('moved');
      await docker(`service rm ${name}`);
    });
});
