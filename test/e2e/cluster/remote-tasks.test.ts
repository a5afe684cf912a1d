import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { run, succeed, waitFor } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { importPostgres, requiresPostgres } from '../../support/postgres.ts';
import { inSoakTier } from '../../support/tier.ts';

const RUCHE = `${process.execPath} dist/ruche.mjs`;
/** Echoes on port 80 and reports SIGUSR1. */
const SCRIPT = `trap "echo signaled" USR1; echo started; nc -ll -p 80 -e cat & while :; do wait; done`;
const CREATE = 'docker service create -d -q --no-resolve-image --stop-signal KILL';

describe('tasks on other nodes', requiresDockerd, () => {
  let swarm: LabSwarm;
  let directory: string;
  let postgresImported: Promise<void> | undefined;
  const envOf = (host: string) => ({ DOCKER_HOST: `unix://${swarm.socketOf(host)}` });
  const sh = (line: string, host = 'node1') => run('sh', ['-c', line], { env: envOf(host) });
  const ok = (line: string, host = 'node1') => succeed('sh', ['-c', line], { env: envOf(host) });
  const waitForSuccess = (line: string) => waitFor(line, async () => (await sh(line)).status === 0);

  /** Starts a command that runs until it exits or the test ends. */
  function start(line: string, host = 'node1') {
    const child = spawn('sh', ['-c', `exec ${line}`], { env: { ...process.env, ...envOf(host) } });
    onTestFinished(() => void child.kill('SIGKILL'));
    let output = '';
    for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (output += chunk));
    return {
      child,
      result: once(child, 'close').then(([status]) => ({ status, output })),
      match: (pattern: RegExp) => waitFor(`${line} prints ${pattern}`, async () => pattern.exec(output)?.[0]),
    };
  }

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-remote-tasks-'));
    await writeFile(join(directory, 'data'), randomBytes(8_000_000));
    swarm = await LabSwarm.up('remote-tasks', { managers: 2, workers: 2, heartbeat: 'long' }, '--separate-images');
    await swarm.switchToDockerEngine('node4');
    await ok(`${CREATE} --name agent --mode global --tty busybox sh -c '${SCRIPT}'`);
    const script = 'echo started; nc -ll -p 80 -e cat';
    await ok(`${CREATE} --name web --replicas 2 --constraint node.hostname==node3 busybox sh -c '${script}'`);
    await waitForSuccess('test $(docker service ps agent web | grep -c "Running.*Running") = 6');
  });
  afterAll(async () => {
    await swarm?.down();
    await rm(directory, { recursive: true });
  });

  // A worker has its session with one manager, so the other manager's requests are relayed. node4 has a Docker Engine.
  describe.each([
    ['node1', 'agent.node1'],
    ['node1', 'agent.node2'],
    ['node1', 'agent.node3'],
    ['node2', 'agent.node3'],
    ['node1', 'agent.node4'],
    ...inSoakTier([['node2', 'agent.node4']]),
  ])('from %s to %s', (host, task) => {
    test('exec passes input, both outputs and the exit code', async () => {
      const result = await sh(`echo in | docker exec -i ${task} sh -c 'cat; echo err >&2; exit 7'`, host);
      expect(result).toEqual({ status: 7, stdout: 'in\n', stderr: 'err\n' });
      await ok(`docker exec -i ${task} cat < ${directory}/data | cmp - ${directory}/data`, host);
    });

    test('exec resizes the terminal', () => checkTerminal(`docker exec -it ${task} sh`, host));

    test('cp copies in both directions and reports errors', async () => {
      await ok(
        `cd ${directory}; docker cp data ${task}:/tmp/ && docker cp ${task}:/tmp/data copy && cmp data copy`,
        host,
      );
      const failed = await sh(`tar -cC ${directory} data | docker cp - ${task}:/no/such`, host);
      expect(failed).toMatchObject({ status: 1, stderr: expect.stringContaining('/no/such') });
    });

    test('inspect, top, stats, logs, attach and kill accept every kind of name', async () => {
      const [id = '', name] = (await ok(`docker inspect -f '{{.Id}}{{.Name}}' ${task}`, host)).split('/');
      expect(await ok(`docker top ${id.slice(0, 12)}`, host)).toContain('nc -ll');
      expect(await ok(`docker stats --no-stream --format {{.Name}} ${task}`, host)).toBe(name);
      expect(await ok(`docker logs ${name}`, host)).toContain('started');
      const attached = start(`docker attach --no-stdin --sig-proxy=false ${task}`, host);
      let output = '';
      attached.child.stdout.on('data', (chunk) => (output += chunk));
      await waitFor('the attached client sees the signal', async () => {
        await ok(`docker kill -s USR1 ${task}`, host);
        return output.includes('signaled');
      });
    });

    test('port-forward carries data and half-closes', async () => {
      const port = await start(`${RUCHE} port-forward ${task} :80`, host).match(/(?<=1:)\d+/);
      const data = await readFile(join(directory, 'data'));
      expect((await buffer(connect(Number(port), '127.0.0.1').end(data))).equals(data)).toBe(true);
    });
  });

  async function checkTerminal(command: string, host: string): Promise<void> {
    const { child, match, result } = start(`script -qec 'tty; stty rows 30 cols 90; ${command}' /dev/null`, host);
    const terminal = await match(/\/dev\/pts\/\d+/);
    await match(/# /);
    child.stdin.write('until stty size | tee /dev/tty | grep -q ^41; do sleep 0.2; done; exit 3\n');
    await match(/30 90/);
    await succeed('stty', ['-F', terminal, 'rows', '41']);
    expect(await result).toEqual({ status: 3, output: expect.stringContaining('41 90') });
  }

  test('services and task IDs are not containers, and only managers reach other nodes', async () => {
    expect((await sh('docker exec web true')).stderr).toContain('use one of its tasks: web.1, web.2');
    expect(await ok('docker inspect -f {{.Spec.Name}} web')).toBe('web');
    expect(await ok('docker inspect -f {{.Slot}} $(docker service ps -q -f name=web.2 web)')).toBe('2');
    expect((await sh('docker exec web.2 true', 'node4')).stderr).toContain('No such container: web.2');
  });

  test('a local container wins a name clash', async () => {
    await ok('docker run -d --name web.1 --hostname local --network none busybox sleep 999');
    expect(await ok('docker exec web.1 hostname; docker rm -f web.1')).toBe('local\nweb.1');
  });

  test.each(['node1', 'node2'])('a client of %s that stops reading blocks the process', async (host) => {
    start(`docker exec web.2 yes ${host}`, host).child.stdout.pause();
    let previous = 0;
    const written = await waitFor('the process is blocked', async () => {
      const { stdout } = await sh(`docker exec web.2 sh -c 'sleep 1; grep wchar /proc/$(pidof yes)/io'`);
      const before = previous;
      previous = Number(/\d+/.exec(stdout));
      return before > 0 && before === previous && before;
    });
    expect(written).toBeLessThan(10_000_000);
    await ok('docker exec web.2 killall yes');
  });

  test('ruche exec picks a task and passes streams, options and the exit code', async () => {
    const script = 'cat; echo $A $PWD $(id -u) >&2; exit 9';
    const result = await sh(`echo in | A=b ${RUCHE} exec -e A -w /tmp -u 12 web sh -c '${script}'`);
    expect(result).toEqual({ status: 9, stdout: 'in\n', stderr: 'b /tmp 12\n' });
    await checkTerminal(`${RUCHE} exec agent`, 'node2');
    expect((await sh(`${RUCHE} exec nosuch`)).stderr).toContain('no service or task is named "nosuch"');
  });

  test('port-forward explains a closed port and follows a replaced task', async () => {
    const { match } = start(`${RUCHE} port-forward web :80 :81`);
    const echo = async (remote: number) => {
      const port = await match(new RegExp(`\\d+(?= to port ${remote})`));
      return String(await buffer(connect(Number(port), '127.0.0.1').end('hi')));
    };
    await expect(echo(81)).rejects.toThrow();
    await match(/nothing listens on that TCP port \(listening ports: 80\)/);
    await ok('docker kill web.1');
    await waitForSuccess('docker service ps web | grep -q Failed');
    expect(await echo(80)).toBe('hi');
  });

  test.for(['node3', 'node4'])('pg_dump works on %s', requiresPostgres, async (node) => {
    // The worker fetches the image from the manager.
    postgresImported ??= importPostgres(swarm.socketOf('node1'), 'postgres:15');
    await postgresImported;
    await ok(`${CREATE} --name db --constraint node.hostname==${node} postgres:15`);
    await waitForSuccess('docker exec db.1 psql -c "create table t as select generate_series(1, 100000)"');
    await ok(`docker exec db.1 pg_dump > ${directory}/dump.sql && docker service rm db`);
    expect(await readFile(join(directory, 'dump.sql'), 'utf8')).toMatch(/\n100000\n.*dump complete/s);
  });

  test('commands fail and name the node when it is lost in the middle of a stream', async () => {
    const script = `sh -c 'echo started; sleep 999'`;
    const lines = [
      ...['docker exec', 'docker exec -t', `${RUCHE} exec`].map((command) => `${command} web.2 ${script}`),
      'docker logs -f web.2',
    ];
    const commands = swarm.managers.flatMap((host) => lines.map((line) => start(line, host)));
    for (const { match } of commands) await match(/started/);
    await swarm.isolate('node3');
    for (const { result } of commands)
      expect(await result).toEqual({ status: 1, output: expect.stringContaining('lost the connection to node node3') });
    expect((await sh('docker exec web.2 true')).stderr).toContain('cannot reach node node3');
  });
});
