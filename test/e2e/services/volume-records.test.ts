// This test follows docs/reference/volumes.md.
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { fetchApi } from '../../../src/client/index.ts';
import { hostPaths } from '../../../src/lab/index.ts';
import { apiCall } from '../../support/api-call.ts';
import { commandsOn, DESCRIBE_VOLUME, FILL_VOLUME, requiresRestic } from '../../support/backups.ts';
import { importBusybox } from '../../support/busybox.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { labOk } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { SHORT_WAIT_FLAGS, SHORT_WAITS, withShortMonitor } from '../../support/short-waits.ts';
import { engineIndependent } from '../../support/skip.ts';

const WAIT_MS = 180_000;

let swarm: LabSwarm;
let directory: string;
let laptopEnvironment: string;
const { ruche, tryRuche, docker, runningTask } = commandsOn(() => swarm.socketOf('node1'));
const dockerOn = (node: string) => commandsOn(() => swarm.socketOf(node)).docker;
const inside = (service: string, script: string) => ruche(`exec -n ${service} sh -c`, [script]);
const shell = (script: string, ...args: string[]) => succeed('sh', ['-ec', script, 'sh', ...args]);
/** Runs a command through the HTTPS endpoint, as an operator. */
const fromLaptop = (command: string, pipe = '') =>
  shell(`${pipe} env ${laptopEnvironment} ${process.execPath} dist/ruche.mjs ${command}`);
const pinnedTo = (node: string) => ({ deploy: { placement: { constraints: [`node.hostname==${node}`] } } });
const waitForStatus = (text: string) =>
  waitFor(`the status says "${text}"`, async () => (await tryRuche('status')).stdout.includes(text), WAIT_MS);
const waitForError = (service: string, text: string) =>
  waitFor(
    `${service} reports "${text}"`,
    async () => (await docker(`service ps --no-trunc ${service}`)).includes(text),
    WAIT_MS,
  );

/** Deploys a stack with one service, which mounts the volume `data` unless `keys` says otherwise. */
async function deploy(stack: string, name: string, keys: object = {}, data: object = {}): Promise<string> {
  const service = {
    image: 'busybox',
    command: 'sleep 86400',
    stop_grace_period: SHORT_WAITS.stopGracePeriod,
    volumes: ['data:/data'],
    ...keys,
  };
  const file = join(directory, `${stack}.json`);
  await writeFile(file, JSON.stringify({ services: { [name]: withShortMonitor(service) }, volumes: { data } }));
  return await ruche(`deploy --name ${stack} -f ${file} --pull never --yes`);
}

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-records-'));
  await writeFile(join(directory, 'password'), 'example-password');
  swarm = await LabSwarm.up('records', { managers: 1, workers: 2, heartbeat: 'long' });
  const fingerprint = /sha256:\w+/.exec(await ruche('endpoint enable --port 8443'))?.[0];
  const Grants = ['embedded-import', 'docker-import'].map((Stack) => ({ Role: 'operator', Stack }));
  await fetchApi(swarm.socketOf('node1'), '/ruche/v1/users', { body: { Name: 'alice', Grants } });
  const token = await ruche('token create laptop --user alice');
  const address = await docker('info -f {{.Swarm.NodeAddr}}');
  laptopEnvironment = `RUCHE_URL=https://${address}:8443 RUCHE_TOKEN=${token} RUCHE_FINGERPRINT=${fingerprint}`;
}, 400_000);
afterAll(async () => {
  await swarm?.down();
  await rm(directory, { recursive: true, force: true });
}, 120_000);

for (const [engine, node, options] of [
  ['embedded', 'node2', {}],
  ['docker', 'node3', requiresDockerd],
] as const)
  describe(`on the ${engine} engine`, { ...options }, () => {
    const volume = `${engine}_data`;
    beforeAll(async () => {
      if (engine !== 'docker') return;
      await swarm.switchToDockerEngine(node);
      await importBusybox({ socket: swarm.socketOf(node) });
    }, 400_000);

    test('a renamed service gets the data after its predecessor has stopped', async () => {
      const writer = (name: string) => ({
        command: ['sh', '-c', `while :; do echo ${name} >> /data/log; sleep 0.1; done`],
      });
      await deploy(engine, 'old', { ...writer('old'), ...pinnedTo(node) });
      await deploy(engine, 'db', writer('db'));
      expect(await inside(`${engine}_db`, 'cat /data/log')).toMatch(/^(old\n)+(db\n?)+$/);
    });

    test(
      'an operator imports a directory before the first deployment, and exports it unchanged',
      engineIndependent(engine),
      async () => {
        const stack = `${engine}-import`;
        const [name, path] = [`${stack}_data`, join(directory, stack)];
        await shell(`mkdir $1; ${FILL_VOLUME}`, path, '/etc/hostname');
        await fromLaptop(`volume import ${name} ${path} --stack ${stack} --node ${node}`);
        expect(await deploy(stack, 'db')).toContain(`/data is the volume ${name} on ${node}`);
        expect(await inside(`${stack}_db`, 'stat -c %u:%a /data /data/dir/file')).toBe('70:750\n1234:4751');

        await expect(fromLaptop(`volume export ${name} ${path}.tgz`)).rejects.toThrow('--yes');
        await fromLaptop(`volume export ${name} ${path}.tgz --yes`);
        await shell(`mkdir $1-copy; tar -xf $1.tgz -C $1-copy --xattrs --xattrs-include='*'`, path);
        expect(await shell(DESCRIBE_VOLUME, `${path}-copy`)).toBe(await shell(DESCRIBE_VOLUME, path));
        await expect(fromLaptop(`volume export ${name} ${path}-out --yes`)).rejects.toThrow('setuid');
      },
    );

    test(
      'an import replaces the data of a running service only if its stream is complete',
      engineIndependent(engine),
      async () => {
        const stack = `${engine}-import`;
        const [name, service, path] = [`${stack}_data`, `${stack}_db`, join(directory, stack)];
        const { id } = await runningTask(service);
        await inside(service, 'echo two > /data/dir/file; chmod 640 /data/dir/file');
        const importFrom = (producer: string) => fromLaptop(`volume import ${name} - --yes`, `${producer} |`);
        await expect(importFrom(`zcat ${path}.tgz | head -c 1536`)).rejects.toThrow('unexpected EOF');
        await expect(importFrom('head -c 50000000 /dev/urandom')).rejects.toThrow('invalid archive');
        await expect(importFrom(`head -c 2000000 ${path}.tgz`)).rejects.toThrow('invalid archive');
        expect([(await runningTask(service)).id, await inside(service, 'cat /data/dir/file')]).toEqual([id, 'two']);

        expect(await fromLaptop(`volume import ${name} ${path}.tgz --yes`)).toContain(`volume rm --purge ${name}`);
        await runningTask(service, id);
        expect(await inside(service, 'cat /data/dir/file')).toBe('one');
        const [, kept] = new RegExp(`^${name} +\\w+ +(\\w+)`, 'm').exec(await ruche('volume ls --trash')) ?? [];
        await fromLaptop(`volume export ${name} ${path}-out --snapshot ${kept}`);
        expect(await shell('cat $1; stat -c %u:%a $1', `${path}-out/dir/file`)).toBe('two\n1234:640');
        await fromLaptop(`restore ${name} --from-trash --yes`);
        expect(await inside(service, 'cat /data/dir/file')).toBe('two');
        await ruche(`stack rm ${stack} --volumes --yes`);
      },
    );

    test('a removed volume is spared by a prune, and is restored from the trash', async () => {
      const stack = `${engine}-trash`;
      await deploy(stack, 'db', pinnedTo(node));
      await inside(`${stack}_db`, 'echo order > /data/orders');
      await ruche(`stack rm ${stack} --volumes --yes`);
      const [, id] = new RegExp(`^${stack}_data +${node} +(\\w+)`, 'm').exec(await ruche('volume ls --trash')) ?? [];
      const trashed = await dockerOn(node)(`volume ls -q -f name=ruche-trash-${id}`);
      await apiPrune(node);
      await expect(dockerOn(node)(`volume rm ${trashed}`)).rejects.toThrow(`ruche volume rm --purge ${stack}_data`);

      await ruche(`volume restore --snapshot ${id}`);
      await deploy(stack, 'db');
      expect(await inside(`${stack}_db`, 'cat /data/orders')).toBe('order');
      await ruche(`stack rm ${stack} --volumes --yes`);
    });

    test('an anonymous volume is adopted from a running task, and survives a failed release', async () => {
      const stack = `${engine}-anon`;
      const keys = { volumes: ['/data'] };
      await deploy(stack, 'db', {
        ...keys,
        deploy: { ...pinnedTo(node).deploy, labels: ['ruche.volume.ignore=/data'] },
      });
      await docker(`service update -d --label-rm ruche.volume.ignore ${stack}_db`);
      await inside(`${stack}_db`, 'echo orders > /data/table');
      const crashing = { ...keys, command: 'false', deploy: { update_config: { monitor: '5s' } } };
      await expect(deploy(stack, 'db', crashing)).rejects.toThrow();
      expect(await inside(`${stack}_db`, 'cat /data/table')).toBe('orders');
      expect(await deploy(stack, 'renamed', keys)).toContain(`/data is the volume ${stack}_db.data on ${node}`);
      expect(await inside(`${stack}_renamed`, 'cat /data/table')).toBe('orders');
      await ruche(`stack rm ${stack} --volumes --yes`);
    });

    test('the anonymous volume of a service from the docker CLI goes to the trash with its task', async () => {
      const service = `${engine}-anonymous`;
      const options = `--constraint node.hostname==${node} --mount dst=/data --mount dst=/tmp --stop-signal KILL`;
      await docker(`service create -d --no-resolve-image --name ${service} ${options} busybox sleep 1d`);
      await runningTask(service);
      await inside(service, 'echo order | tee /data/orders > /tmp/scratch');
      await docker(`service rm ${service}`);
      const trashed = async () => (await ruche('volume ls --trash')).split('\n').filter((row) => row.includes(service));
      await expect.poll(trashed, { timeout: WAIT_MS }).toEqual([expect.stringContaining(`${service}.anonymous.data `)]);
      await ruche(`restore ${service}.anonymous.data --from-trash --yes`);
      const mount = `-v ${service}.anonymous.data:/data`;
      expect(await dockerOn(node)(`run --rm --network none ${mount} busybox cat /data/orders`)).toContain('order');
      await ruche(`volume rm ${service}.anonymous.data --yes`);
    });

    test('a host path is created, and is found again on its node', async () => {
      const [stack, path] = [`${engine}-path`, `/srv/${engine}`];
      const keys = { volumes: [`${path}:/data`] };
      await deploy(stack, 'db', { ...keys, ...pinnedTo(node) });
      await inside(`${stack}_db`, 'echo orders > /data/table');
      await ruche(`stack rm ${stack} --volumes --yes`);
      expect(await ruche(`volume rm ${path} --yes`)).toContain('No files are deleted');
      expect(await deploy(stack, 'db', keys)).toContain(`/data is the host path ${path} on ${node}`);
      expect(await inside(`${stack}_db`, 'cat /data/table')).toBe('orders');
      const read = (host: string) => labOk(['exec', '--lab', swarm.lab.name, host, 'cat', `${path}/table`]);
      await read(node);
      await expect(read('node1')).rejects.toThrow('No such file');
      await ruche(`stack rm ${stack}`);
      await ruche(`volume rm ${path} --yes`);
    });

    test('a prune spares the volume, and a task waits for one that was deleted until it is reset', async () => {
      await docker(`service scale -d ${engine}_db=0`);
      await waitFor(
        'the containers are gone',
        async () => (await dockerOn(node)(`ps -aq -f volume=${volume}`)) === '',
        WAIT_MS,
      );
      await dockerOn(node)('volume create junk');
      const pruned = await apiPrune(node);
      expect(pruned).toMatchObject({ VolumesDeleted: ['junk'] });
      expect((await tryRuche(`volume rm ${volume} --yes`)).stderr).toContain(`is used by ${engine}_db`);
      expect((await tryRuche(`volume reset ${volume} --yes`)).stderr).toContain('nothing to reset');

      await expect(dockerOn(node)(`volume rm ${volume}`)).rejects.toThrow('volume is in use');
      await swarm.loseVolume(node, volume);
      await docker(`service scale -d ${engine}_db=1`);
      await waitForError(`${engine}_db`, `${volume} is missing`);
      await dockerOn(node)(`volume create ${volume}`);
      await waitForError(`${engine}_db`, 'is not the one that had the data');
      expect((await tryRuche(`volume reset ${volume}`)).stderr).toContain('--yes');
      await ruche(`volume reset ${volume} --yes`);
      await runningTask(`${engine}_db`);

      // The engine still lists a volume whose directory was deleted.
      const mountPoint = await dockerOn(node)(`volume inspect -f {{.Mountpoint}} ${volume}`);
      expect(mountPoint).toContain(`/${volume}/_data`);
      // The task can create its log again between the deletion of that file and of the directory.
      const removal = `rm -r ${mountPoint.replace('/_data', '')}`;
      await labOk(['exec', '--lab', swarm.lab.name, node, 'sh', '-c', `${removal} || ${removal} || ${removal}`]);
      await docker(`service update -d --force ${engine}_db`);
      await waitForStatus('is not the one that had the data');
      await ruche(`volume reset ${volume} --yes`);
      await runningTask(`${engine}_db`);

      expect(await ruche(`stack rm ${engine}`)).toContain(`The volume ${volume} stays on ${node}.`);
      expect((await tryRuche(`node remove ${node}`)).stderr).toContain(`it has data in ${volume}`);
      expect(await ruche(`volume rm ${volume} --yes`)).toContain(`Move volume ${volume} on ${node} to the trash`);
      await ruche('volume rm --purge --yes', (await ruche('volume ls --trash -q')).split('\n'));
      expect([await dockerOn(node)('volume ls -q'), await ruche('volume inspect')]).toEqual(['', '[]']);
    });
  });

/** Older versions of the docker CLI have no option `--all`. */
async function apiPrune(node: string): Promise<unknown> {
  return (await apiCall(swarm.socketOf(node), 'POST', '/v1.41/volumes/prune')).body;
}

describe('in a cluster', () => {
  test('a rename by docker stack deploy --prune never has two writers, even without labels', async () => {
    const kinds = {
      named: { volumes: ['named:/data'], ...pinnedTo('node2') },
      path: { volumes: ['/srv:/data'], ...pinnedTo('node2') },
      global: { volumes: ['global:/data'], deploy: { ...pinnedTo('node2').deploy, mode: 'global' } },
    };
    const file = join(directory, 'prune.json');
    for (const name of ['old', 'new']) {
      const command = ['sh', '-c', `while :; do echo ${name} >> /data/log; sleep 0.2; done`];
      const services = Object.fromEntries(
        Object.entries(kinds).map(([kind, keys]) => [`${name}-${kind}`, { image: 'busybox', command, ...keys }]),
      );
      await writeFile(file, JSON.stringify({ version: '3.8', services, volumes: { named: {}, global: {} } }));
      await docker(`stack deploy --prune --resolve-image never -c ${file} prune`);
      for (const service of Object.keys(services)) await runningTask(`prune_${service}`);
    }
    for (const kind of Object.keys(kinds))
      expect(await inside(`prune_new-${kind}`, 'uniq /data/log'), kind).toBe('old\nnew');
    await ruche('stack rm prune');
  });

  test('a service from the docker CLI waits while the disk of its host path is not mounted', async () => {
    const [disk, device] = [join(directory, 'disk'), join(directory, 'device')];
    const mountDisk = () => succeed('mount', ['--bind', device, disk]);
    await shell('mkdir "$1" "$2"; mount -t tmpfs disk "$2"', disk, device);
    await mountDisk();
    onTestFinished(() =>
      shell('umount --lazy "$2"; ! mountpoint -q "$1" || umount --lazy "$1"', disk, device).then(() => undefined),
    );
    const options = `--constraint node.hostname==node2 --stop-grace-period 1s --mount type=bind,src=${disk},dst=/data`;
    await docker(`service create -d --no-resolve-image --name files ${options} busybox sleep 86400`);
    await runningTask('files');
    await inside('files', 'echo photo > /data/photo');

    await succeed('umount', ['--lazy', disk]);
    await docker('service update -d --force files');
    await waitForError('files', `its disk is no longer mounted at ${disk}`);
    await mountDisk();
    await runningTask('files');
    expect(await inside('files', 'cat /data/photo')).toBe('photo');
    await docker('service rm files');
  });

  test('an external volume is looked up on the nodes', async () => {
    const external = { external: true, name: 'orders' };
    await expect(deploy('ext', 'db', {}, external)).rejects.toThrow('the external volume orders is on no node');
    await dockerOn('node2')('run --rm --network none -v orders:/data busybox sh -c', ['echo orders > /data/table']);
    await deploy('ext', 'db', {}, external);
    expect(await inside('ext_db', 'cat /data/table')).toBe('orders');
    await ruche('stack rm ext');
  });

  test('a deployment finds a volume that was restored before it', requiresRestic, async () => {
    await createFastRepository(join(directory, 'backups'), join(directory, 'password'));
    await ruche(`backup repository set ${directory}/backups --password-file ${directory}/password`);
    await deploy('shop', 'db', pinnedTo('node1'));
    await inside('shop_db', 'echo orders > /data/table');
    await ruche('backup now shop_db');
    const [{ ID }] = JSON.parse(await ruche('volume inspect shop_data'));
    await ruche('stack rm shop --volumes --yes');
    await ruche('volume restore shop_data --snapshot latest --node node2 --yes');
    await deploy('shop', 'db');
    expect(await inside('shop_db', 'cat /data/table')).toBe('orders');
    expect(JSON.parse(await ruche('volume inspect shop_data'))).toMatchObject([{ ID, Hostname: 'node2' }]);
    await ruche('stack rm shop --volumes --yes');
  });

  test('an older state on an empty manager starts no task on an empty or an outdated volume', async () => {
    const stateBackup = `${directory}/swarm.backup --passphrase-file ${directory}/password`;
    for (const [name, node] of [
      ['lost', 'node1'],
      ['moved', 'node2'],
    ])
      await docker(
        `service create --no-resolve-image --name ${name} ${SHORT_WAIT_FLAGS} --mount src=${name},dst=/data`,
        `--label ruche.volume.affinity=require --label ruche.volume.nodes=${node} busybox sleep 86400`,
      );
    await ruche(`backup now --output ${stateBackup}`);
    await ruche('volume move moved node3 --yes');
    await inside('moved', 'echo new > /data/table');

    const address = await docker('info -f {{.Swarm.NodeAddr}}');
    const { configuration } = hostPaths(swarm.lab, { name: 'node1' });
    await labOk(['wipe', '--lab', swarm.lab.name, '--yes', 'node1']);
    const restore = `dist/ruche.mjs cluster restore --offline ${stateBackup} --config ${configuration} --advertise-addr ${address}`;
    await succeed('env', [...swarm.nsenterPrefix('node1'), process.execPath, ...restore.split(' ')]);
    await swarm.start('node1');

    await waitForStatus('volume lost is missing on node1');
    await waitForError('lost', 'volume lost is missing');
    await waitForError('moved', 'is an outdated copy');
    await ruche('volume reset moved --to node3 --yes');
    await runningTask('moved');
    expect(await inside('moved', 'cat /data/table')).toBe('new');
  });
});
