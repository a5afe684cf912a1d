// Follows docs/guides/migrate.md with a real Docker Swarm of two nodes. The tests continue one scenario.
import { randomBytes } from 'node:crypto';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { importInventory, readExport } from '../../../src/migrate/index.ts';
import { succeed } from '../../support/command.ts';
import { installFromConda, requiresMicromamba } from '../../support/conda.ts';
import { Daemon } from '../../support/daemon.ts';
import { type Dockerd, SYSTEM_DOCKER, startDockerd } from '../../support/dockerd.ts';
import { createDaemonFixture } from '../../support/engines.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';

interface Machine {
  readonly name: string;
  readonly network: NetworkNamespace;
  readonly dockerd: Dockerd;
  ruche?: Daemon | undefined;
}

const EXAMPLES = resolve('examples');
const BUILD = `
ruche image pack "$(mktemp -d)" --program redis-server --program redis-cli --tag 127.0.0.1:5000/redis:v1
ruche image pack "$(mktemp -d)" --program busybox --tag busybox-program
docker build --tag base ${EXAMPLES}/registry/base
for name in rng hasher worker webui; do docker build --target $name --tag 127.0.0.1:5000/$name:v1 ${EXAMPLES}/dockercoins; done
${EXAMPLES}/postgres/pack.sh
docker build --tag 127.0.0.1:5000/postgres:v1 ${EXAMPLES}/postgres
docker save -o images.tar $(docker images --format '{{.Repository}}:v1' '127.0.0.1:5000/*')`;
/** The database starts on the worker without a constraint, so only the import can place it there again. */
const DEPLOY = `
echo hunter2 | docker secret create db_password -
docker secret create binary binary
echo hello | docker config create greeting -
docker node update --label-add backups=true old1
docker node update --availability pause old2
docker stack deploy --resolve-image never -c postgres.yml pg
until docker service ps pg_db pg_backup --format {{.Node}} | grep -c old1 | grep -qv '^[01]$'; do sleep 0.2; done
docker node update --availability active old2
docker stack deploy --resolve-image never -c dockercoins.yml coins
docker service create -d --no-resolve-image --name files --init --network host --secret binary --config greeting \\
  --constraint node.id==$(docker node inspect old2 --format {{.ID}}) busybox sleep 9999`;
const SPECS = `for kind in service secret config node; do docker $kind inspect --format '{{.ID}} {{json .Spec}}' $(docker $kind ls -q); done`;
/** A stopped Swarm node sometimes leaves its overlay networks behind. Until a reboot, they occupy the IDs that Ruche assigns. */
const REMOVE_VXLAN_DEVICES = `for namespace in "$0"/run/netns/*; do
  mountpoint -q "$namespace" || continue
  for link in $(nsenter --net="$namespace" ip -brief link show type vxlan | sed 's/[@ ].*//'); do
    nsenter --net="$namespace" ip link delete "$link"
  done
done`;
const IMPORT = 'ruche migrate import swarm.export --passphrase-file passphrase';

describe('a migration from Docker Swarm', requiresMicromamba, () => {
  const cleanups: Array<() => Promise<unknown>> = [];
  let directory: string;
  let searchPath: string;
  let guide: string;
  let manager: Machine;
  let worker: Machine;
  let newMachine: Daemon;
  let specs: string;

  function shell(daemon: { readonly socket: string } | undefined, script: string): Promise<string> {
    const env = {
      DOCKER_HOST: `unix://${daemon?.socket}`,
      DOCKER_BUILDKIT: '0',
      DOCKER_CONFIG: directory,
      PATH: searchPath,
      TMPDIR: directory,
    };
    return succeed('env', [`--chdir=${directory}`, 'sh', '-ec', script], { env, timeoutMs: 300_000 });
  }
  const eventually = (...args: Parameters<typeof shell>) =>
    expect.poll(() => shell(...args), { interval: 500, timeout: 120_000 });
  const inTask = (service: string) => `docker exec $(docker ps -q -f name=${service}.1)`;
  const psql = (sql: string) =>
    `${inTask('pg_db')} sh -c 'PGPASSWORD=$(cat /run/secrets/db_password) psql -h db -Atc "${sql}"'`;

  /** Runs a block of commands from a section of the guide. The machines have no systemd, so the test acts in its place. */
  async function follow(machine: Machine, heading: string, block: number): Promise<string> {
    const { dockerd, network } = machine;
    const commands =
      guide.split(`\n## ${heading}\n`)[1]?.match(/(?<=```sh\n).*?(?=\n```)/gs)?.[block] ?? expect.unreachable();
    const script = commands
      .replaceAll('/var/lib/docker', `${dockerd.directory}/data`)
      .replaceAll('/etc/ruche', `${dockerd.directory}/etc`)
      .replace('/run/ruche/ruche.sock', machine.ruche?.socket ?? '')
      .replace('192.0.2.1', network.host ?? '')
      .replace('ssh://root@old1', `unix://${worker.dockerd.socket}`)
      .replace('ssh://root@new1', `unix://${newMachine.socket}`)
      .replace(/^ruche migrate export .*/m, "echo y | script -qec '$&' /dev/null");
    let output = '';
    for (const line of script.split(/(?<!\|)\n/)) {
      if (line.startsWith('systemctl stop')) await dockerd.shutDown();
      else if (line === 'systemctl reboot') {
        await succeed('sh', ['-ec', REMOVE_VXLAN_DEVICES, dockerd.directory]);
        await dockerd.restart();
      } else if (line.startsWith('systemctl disable')) {
        await machine.ruche?.dispose();
        machine.ruche = undefined;
      } else output += await shell(machine.ruche ?? dockerd, line);
    }
    return output;
  }

  async function startMachine(name: string, network: NetworkNamespace = expect.unreachable()): Promise<Machine> {
    const machine: Machine = {
      name,
      network,
      dockerd: await startDockerd(name, network, { ...SYSTEM_DOCKER, hostname: name }),
    };
    cleanups.push(
      () => machine.dockerd.stop(),
      async () => machine.ruche?.dispose(),
    );
    return machine;
  }

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-migrate-'));
    cleanups.push(() => rm(directory, { recursive: true }));
    guide = await readFile('docs/guides/migrate.md', 'utf8');
    await writeFile(
      join(directory, 'ruche'),
      `#!/bin/sh\nexec "${process.execPath}" "${resolve('dist/ruche.mjs')}" "$@"\n`,
      { mode: 0o755 },
    );
    await writeFile(join(directory, 'binary'), randomBytes(400_000));
    searchPath = [directory, join(await installFromConda('docker-cli=29'), 'bin'), process.env.PATH].join(':');
    // Swarm needs IPVS for virtual IPs and the routing mesh, and the kernel may not have it.
    for (const example of ['dockercoins', 'postgres']) {
      const stack = (await readFile(`${EXAMPLES}/${example}/stack.yml`, 'utf8'))
        .replace('"8000:8080"', '{ published: 8000, target: 8080, mode: host }')
        // Swarm has no schedules, so its job runs when it is created.
        .replace(/ {6}labels:\n {8}ruche\.cron\.schedule:.*\n/, '')
        .replaceAll(/^ {4}image:.*\n(?!( {4}.*\n)* {4}deploy:)/gm, '$&    deploy:\n')
        .replaceAll('deploy:\n', '$&      endpoint_mode: dnsrr\n');
      await writeFile(join(directory, `${example}.yml`), stack);
    }
    const [first, second, network = expect.unreachable(), bridge] = await NetworkNamespace.createBridged(3);
    cleanups.push(...[first, second, bridge].map((each) => async () => each?.dispose()));
    const fixture = await createDaemonFixture('embedded', { network, configuration: { hostname: 'new1' } });
    cleanups.push(fixture.dispose);
    newMachine = fixture.daemon;
    [worker, manager] = [await startMachine('old1', first), await startMachine('old2', second)];
    await shell(manager.dockerd, BUILD);
    for (const daemon of [worker.dockerd, newMachine]) await shell(daemon, 'docker load -i images.tar');
    const output = await shell(
      manager.dockerd,
      `docker swarm init --advertise-addr ${manager.network.host} --default-addr-pool 10.77.0.0/16`,
    );
    await shell(worker.dockerd, /docker swarm join --token.*/.exec(output)?.[0] ?? 'false');
    await shell(manager.dockerd, DEPLOY);
  }, 600_000);

  afterAll(async () => {
    const errors: unknown[] = [];
    for (const cleanup of cleanups.toReversed()) await cleanup().catch((error: unknown) => errors.push(error));
    expect(errors).toEqual([]);
  }, 300_000);

  test('checks and exports the Swarm, and leaves it as it was', async () => {
    await eventually(worker.dockerd, psql('CREATE TABLE notes AS SELECT 1 AS note')).toBe('SELECT 1');
    await eventually(manager.dockerd, 'docker service ps pg_backup').toContain('Complete');
    specs = await shell(manager.dockerd, SPECS);
    expect(await follow(manager, 'Check the Swarm', 0)).toMatch(/pg_data is on old1.*accepts all/s);
    expect(await follow(manager, 'Export', 0)).toContain('Exported');
    const again = 'ruche migrate export other --passphrase-file passphrase';
    await expect(shell(manager.dockerd, again)).rejects.toThrow('use --yes');
    await expect(shell(manager.dockerd, `${again} --yes --image 127.0.0.1:1/missing`)).rejects.toThrow('use --image');
    expect(await shell(manager.dockerd, SPECS)).toBe(specs);
  });

  test('imports nothing after a wrong passphrase, from a damaged file, or without the data', async () => {
    await newMachine.initSwarm();
    await expect(shell(newMachine, `echo wrong | ${IMPORT} --passphrase-file -`)).rejects.toThrow(
      'passphrase is wrong',
    );
    await expect(
      shell(newMachine, `head -c -9 swarm.export > cut; ${IMPORT.replace('swarm.export', 'cut')}`),
    ).rejects.toThrow('damaged or incomplete');
    await expect(shell(newMachine, `${IMPORT} --node old1=new1`)).rejects.toThrow('add --volumes-copied');
    await expect(shell(newMachine, `${IMPORT} --node old1=new1 --volumes-copied`)).rejects.toThrow(
      'new1 has no volume pg_data',
    );
    await expect(shell(manager.dockerd, IMPORT)).rejects.toThrow('select a Ruche manager');
    expect(await shell(newMachine, 'docker secret ls -q')).toBe('');
  });

  test('moves in place with the data and the secrets, also after an interruption', async () => {
    for (const step of [0, 1]) for (const machine of [manager, worker]) await follow(machine, 'Move in place', step);
    for (const machine of [manager, worker])
      machine.ruche = await Daemon.start({
        engine: 'docker',
        dockerSocket: machine.dockerd.socket,
        network: machine.network,
      });
    await shell(worker.ruche, /ruche join --token.*/.exec(await follow(manager, 'Move in place', 2))?.[0] ?? 'false');

    const interruption = new AbortController();
    const inventory = await readExport(join(directory, 'swarm.export'), await shell(undefined, 'cat passphrase'));
    const interrupted = importInventory(manager.ruche?.socket ?? '', inventory, {
      renames: new Map(),
      skip: [],
      runsJobs: false,
      hasCopiedVolumes: false,
      signal: interruption.signal,
      progress: (line) => line.startsWith('secret') && interruption.abort(),
    });
    await expect(interrupted).rejects.toThrow(/incomplete.*Run the command again/s);
    expect(await follow(manager, 'Move in place', 3)).toMatch(/greeting: exists.*pg_backup: skipped.*coins +5/s);

    await follow(manager, 'Move in place', 4);
    expect(await shell(manager.ruche, 'docker node inspect old1')).toContain('"ruche.ssh": "root@old1"');
    await eventually(worker.ruche, psql('TABLE notes')).toBe('1');
    await shell(worker.ruche, psql('INSERT INTO notes VALUES (2)'));
    await eventually(manager.ruche, 'ruche exec -n files cat /greeting').toBe('hello');
    await shell(manager.ruche, 'ruche exec -n files cat /run/secrets/binary | cmp - binary');
    await eventually(manager.ruche, 'ruche exec -n coins_worker wget -qO- webui:8080').toMatch(/Hashes: [1-9]/);
    expect(await shell(manager.ruche, 'docker network inspect ingress pg_default --format {{.IPAM.Config}}')).toMatch(
      /10\.77\..*\n.*10\.77\./,
    );
    expect((await shell(manager.ruche, `${IMPORT} --run-jobs`)).match(/.*: created/g)).toEqual([
      'service pg_backup: created',
    ]);
    await eventually(manager.ruche, 'docker service logs pg_backup').toContain('Saved');
  });

  test('goes back to the unchanged Swarm with the newer data', async () => {
    for (const step of [0, 1]) for (const machine of [manager, worker]) await follow(machine, 'Go back', step);
    await eventually(manager.dockerd, SPECS).toBe(specs);
    await eventually(manager.dockerd, 'docker service update -d --constraint-add node.hostname==old1 pg_db').toBe(
      'pg_db',
    );
    await eventually(worker.dockerd, psql('TABLE notes')).toBe('1\n2');
  });

  test('moves to a new machine with the embedded engine', async () => {
    await follow(manager, 'Move to new machines', 0);
    await eventually(worker.dockerd, 'docker ps -q -f name=pg_db').toBe('');
    await follow(manager, 'Move to new machines', 1);
    // The service "files" must run on old2, which has no replacement.
    const output = await follow(manager, 'Move to new machines', 2);
    expect(output.match(/(?<=^warning: )\S+(?= cannot be placed)/gm)).toEqual(['files']);
    await eventually(newMachine, psql('TABLE notes')).toBe('1\n2');
  });
});
