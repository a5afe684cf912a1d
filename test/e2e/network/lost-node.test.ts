// The tests of each engine share one cluster and build on each other.
import { readFile } from 'node:fs/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { labHostAddress } from '../../../src/lab/index.ts';
import { importBusybox } from '../../support/busybox.ts';
import { run, succeed } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { labOk } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { importPostgres, requiresPostgres } from '../../support/postgres.ts';
import { engineIndependent } from '../../support/skip.ts';

const [MANAGER, CLIENT, SERVER] = ['node1', 'node2', 'node3'];

const DATABASE = [
  'initdb --no-sync --no-locale --auth=trust',
  'echo host all all all trust >> $PGDATA/pg_hba.conf',
  'exec postgres -c unix_socket_directories=/tmp -c shared_buffers=16MB -c listen_addresses=*',
].join(' && ');
/** An HTTP server that records the first line of each request, and never responds. */
const SILENT_SERVER = ['nc', '-ll', '-p', '80', '-e', 'sh', '-c', 'grep -m 1 POST >> /requests && sleep 3600'];

const words = (line: string) => line.split(' ');

for (const engine of ['embedded', 'docker'])
  describe(`on the ${engine} engine`, {
    ...engineIndependent(engine),
    ...requiresPostgres,
    ...(engine === 'docker' && requiresDockerd),
  }, () => {
    let swarm: LabSwarm;

    const docker = (host: string, ...args: string[]) =>
      succeed('docker', ['-H', `unix://${swarm.socketOf(host)}`, ...args]);
    const create = (name: string, host: string, flags: string, ...command: string[]) => {
      const common = `--no-resolve-image --name ${name} --constraint node.hostname==${host} --update-monitor 1s`;
      return docker(MANAGER, ...words(`service create -q ${common} ${flags}`), ...command);
    };
    const exec = async (host: string, service: string, ...command: string[]) =>
      docker(host, 'exec', await docker(host, 'ps', '-qf', `name=${service}`), ...command);
    const waitingSessions = async () => {
      const query = "select pid from pg_stat_activity where wait_event = 'PgSleep' order by pid";
      return (await exec(SERVER, 'database', 'psql', '-Atc', query)).split('\n');
    };
    const clientOutput = () => exec(CLIENT, 'client', 'cat', '/tmp/output');
    const powerOff = (host: string) => labOk(['kill', '--lab', swarm.lab.name, host]);
    const entrance = () => labHostAddress(swarm.lab, { name: CLIENT });

    beforeAll(async () => {
      const size = { managers: 1, workers: 2, heartbeat: 'longest' } as const;
      swarm = await LabSwarm.up(`lost-${process.pid}`, size, '--engine', engine);
      for (const host of engine === 'docker' ? swarm.workers : [MANAGER])
        await importPostgres(swarm.socketOf(host), 'postgres:15');
      if (engine === 'docker') await importBusybox({ socket: swarm.socketOf(SERVER) });
      await succeed(process.execPath, ['dist/ruche.mjs', 'ingress', 'enable', '--socket', swarm.socketOf(MANAGER)]);
      await docker(MANAGER, ...words('network create -d overlay app'));
      const route = '-l ruche.http.host=web.test -l ruche.http.port=80 -l ruche.http.timeout=10m';
      const session = `until pg_isready -h $host; do busybox sleep 1; done; psql "host=$host keepalives=0" -c 'select pg_sleep(3600)' 2>> /tmp/output`;
      const sessions = `for host in database tasks.database ${entrance()}; do (${session}) & done; busybox sleep 3600`;
      await Promise.all([
        create('database', SERVER, '--network app -p 5432:5432 postgres:15', 'sh', '-c', DATABASE),
        create('web', SERVER, `${route} busybox`, ...SILENT_SERVER),
        create('client', CLIENT, '--network app postgres:15', 'sh', '-c', sessions),
        // A task on the manager gives the other nodes something to reset when it is lost.
        create('bystander', MANAGER, '--network app busybox sleep 3600'),
      ]);
    });
    afterAll(() => swarm?.down());

    test('PostgreSQL sessions survive a restart of every daemon and the loss of all managers', async () => {
      await expect.poll(waitingSessions).toHaveLength(3);
      const sessions = await waitingSessions();
      await swarm.restart();
      await powerOff(MANAGER);
      for (const host of swarm.workers)
        await expect.poll(() => readFile(swarm.logOf(host), 'utf8')).toContain('node is unreachable on the data path');
      expect(await waitingSessions()).toEqual(sessions);
      expect(await clientOutput()).toBe('');
    });

    test("PostgreSQL clients without timeouts and an HTTP request get errors when their server's node dies", async () => {
      const flags = `-sk --http2 --noproxy * -d order -o /dev/null -w %{http_code} --resolve web.test:443:${entrance()}`;
      const request = run('curl', [...words(flags), 'https://web.test/']);
      await expect.poll(() => exec(SERVER, 'web', 'cat', '/requests')).toContain('POST');
      await powerOff(SERVER);
      await expect.poll(async () => (await clientOutput()).match(/connection to server was lost/g)).toHaveLength(3);
      expect((await request).stdout).toBe('502');
    });
  });
