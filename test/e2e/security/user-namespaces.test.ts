// Tasks run in user namespaces by default, and everything that touches their files still sees the owners that they see.
import { closeSync, existsSync, watch } from 'node:fs';
import { chown, mkdir, mkdtemp, readdir, readFile, readlink, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { createUserNamespace, ID_MAPPING } from '../../../src/os/index.ts';
import { commandsOn } from '../../support/backups.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { createDaemonFixture, type DaemonFixture } from '../../support/engines.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import { skipUnless } from '../../support/skip.ts';

const CREATE = 'service create -qd --no-resolve-image --stop-signal KILL --restart-condition none';
const UNPROTECTED = '--container-label ruche.container.security-opt=systempaths=unconfined';
const WRITE_MARKER = 'echo 777 >/proc/sys/net/core/somaxconn; cat /proc/sys/net/core/somaxconn';
/** An account from Active Directory can have such an ID. */
const DOMAIN_ID = 1_516_583_083;
/** NFS and macOS give this ID to `nobody`. It is too large for a user namespace. */
const LARGE_ID = 4_294_967_294;
const PERL = '/usr/bin/perl';
const NGINX = '/usr/sbin/nginx';
const PING = '/usr/bin/ping';
/** Gives a task the programs of this machine. */
const PROGRAMS = ['/usr', '/lib', '/lib64']
  .filter(existsSync)
  .map((path) => `--mount type=bind,ro,src=${path},dst=${path}`)
  .join(' ');

let fixture: DaemonFixture;
let directory: string;
let app: string;

const docker = (line: string, ...rest: string[]) => fixture.daemon.dockerOk([...line.split(/\s+/), ...rest]);
const shell = (container: string, script: string) => docker(`exec ${container} sh -c`, script);
const { ruche, tryRuche } = commandsOn(() => fixture.daemon.socket);
/** Some tests leave a failed service behind, so the exit status does not count. */
const clusterStatus = async () => (await tryRuche('status --all')).stdout;
const pidOf = (container: string) => docker(`inspect -f {{.State.Pid}} ${container}`);

async function ownerOf(path: string): Promise<string> {
  const { uid, gid } = await stat(path);
  return `${uid}:${gid}`;
}

/** Creates a service, and returns the ID of its running container. */
async function start(name: string, flags: string, script = 'exec sleep 999'): Promise<string> {
  await docker(`${CREATE} --name ${name} ${flags} busybox sh -c`, script);
  const state = () => docker(`service ps --no-trunc --format {{.CurrentState}}:{{.Error}} ${name}`);
  await waitFor(`${name} has started`, async () => /^(Running|Failed|Rejected)/.test(await state()));
  expect(await state()).toMatch(/^Running/);
  return await docker(`ps -qf name=${name}`);
}

beforeAll(async () => {
  // Only one daemon can connect tasks in a network namespace, and other test files run at the same time.
  fixture = await createDaemonFixture('embedded', { network: await NetworkNamespace.create() });
  directory = await mkdtemp(join(tmpdir(), 'ruche-userns-'));
  await mkdir(join(directory, 'bound'), { mode: 0o700 });
  await fixture.daemon.initSwarm();
  await fixture.daemon.dockerOk(['secret', 'create', 'key', '-'], { input: 'hidden' });
  app = await start(
    'app',
    `--init --hostname own --secret src=key,uid=70,gid=71,mode=0400 --mount src=data,dst=/data
    --mount type=bind,ro,src=${directory}/bound,dst=/bound --mount type=tmpfs,dst=/scratch,tmpfs-mode=750
    --sysctl net.core.somaxconn=555 --sysctl kernel.shmmni=99 --sysctl kernel.domainname=example ${UNPROTECTED}`,
  );
});
afterAll(async () => {
  await fixture?.dispose();
  await rm(directory, { recursive: true, force: true });
});

test('root in a task is not root on the node, and a command joins all namespaces of the task', async () => {
  const pid = await pidOf(app);
  expect(await ownerOf(`/proc/${pid}`)).toBe(`${ID_MAPPING.hostID}:${ID_MAPPING.hostID}`);
  expect(await shell(app, 'id -u; xargs </proc/self/uid_map')).toBe('0\n0 1073741824 3000000000');
  for (const type of ['user', 'net', 'ipc', 'uts', 'mnt', 'pid']) {
    const namespace = await readlink(`/proc/${pid}/ns/${type}`);
    expect(namespace).not.toBe(await readlink(`/proc/${fixture.daemon.pid}/ns/${type}`));
    for (const exec of ['exec', 'exec -t'])
      expect(await docker(`${exec} ${app} readlink /proc/self/ns/${type}`)).toBe(namespace);
  }
  expect(await readdir('/run/ruche-stage', { recursive: true })).toEqual(['root']);
});

test("a task's monitor has no mounts of network namespaces, including later ones", async () => {
  const later = await NetworkNamespace.create();
  onTestFinished(() => later.dispose());
  const monitorPid = await succeed('ps', ['-o', 'ppid=', '-p', await pidOf(app)]);
  const mountInfo = await readFile(`/proc/${monitorPid}/mountinfo`, 'utf8');
  expect(mountInfo).toContain('/run/ruche-stage');
  expect(mountInfo).not.toContain('/run/netns');
});

test('no process of a task has a user or a group of the node', async () => {
  for (const user of ['0', '70:71']) await docker(`exec -d -u ${user} ${app} sleep 999`);
  const namespace = await readlink(`/proc/${await pidOf(app)}/ns/pid`);
  const listProcesses = async () => {
    const rows = await succeed('ps', [
      '-e',
      '-o',
      'pidns=,ruid=,euid=,suid=,fsuid=,rgid=,egid=,sgid=,fsgid=,supgid:200=',
    ]);
    const fields = rows.split('\n').map((row) => row.match(/\d+/g) ?? []);
    return fields.filter(([inode]) => namespace === `pid:[${inode}]`).map((row) => row.slice(1).map(Number));
  };
  // These are the init, its child, and the two commands.
  await expect.poll(listProcesses).toHaveLength(4);
  const ids = (await listProcesses()).flat();
  expect(ids).toContain(ID_MAPPING.hostID + 70);
  expect(ids.filter((id) => id < ID_MAPPING.hostID)).toEqual([]);
});

test('a task can write to an unprotected /proc/sys only if it has opted out', async () => {
  expect(await shell(app, WRITE_MARKER)).toBe('555');
  const exposed = await start('exposed', `${UNPROTECTED} --container-label ruche.container.userns=host`);
  expect(await shell(exposed, WRITE_MARKER)).toBe('777');
  expect(await docker(`inspect -f [{{.HostConfig.UsernsMode}}] ${app} ${exposed}`)).toBe('[]\n[host]');
});

test('sysctls, the hostname, secrets and read-only mounts take effect', async () => {
  expect(await shell(app, 'cd /proc/sys; cat kernel/shmmni kernel/domainname kernel/hostname')).toBe(
    '99\nexample\nown',
  );
  expect(await shell(app, 'xargs </proc/sys/net/ipv4/ping_group_range')).toBe('0 1073741823');
  const modes = await shell(app, 'stat -c %u:%g:%a /run/secrets/key /bound /scratch /etc/hosts /dev/mqueue | xargs');
  expect(modes).toBe('70:71:400 0:0:700 0:0:750 0:0:644 0:0:1777');
  expect(await docker(`exec -u 70 ${app} cat /run/secrets/key`)).toBe('hidden');
  expect(await shell(app, 'touch /run/secrets/key /bound/new /sys/new 2>&1 | grep -c Read-only')).toBe('3');
});

test('a volume has the same owners on the disk as in the task', async () => {
  await shell(app, 'touch /data/root /data/user; chown 70:71 /data/user');
  const volume = await docker('volume inspect -f {{.Mountpoint}} data');
  expect([await ownerOf(`${volume}/root`), await ownerOf(`${volume}/user`)]).toEqual(['0:0', '70:71']);
});

test('a user other than root can open /dev/stdout, listen on port 80 and pass a health check', async () => {
  const script = 'echo out >/dev/stdout && httpd -p 80 && exec sleep 999';
  await writeFile(join(directory, 'check'), '#!/bin/sh\nnc 127.0.0.1 80 </dev/null >/dev/stdout', { mode: 0o755 });
  const check = `--mount type=bind,src=${directory}/check,dst=/check --health-cmd /check --health-interval 1s`;
  const web = await start('web', `--user 70 --read-only ${check}`, script);
  expect(await docker(`logs ${web}`)).toBe('out');
  await docker('service rm web');
});

test('the log of a silent task has no message of runc', async () => {
  expect(await fixture.daemon.docker(['logs', app])).toMatchObject({ stdout: '', stderr: '' });
});

test(
  'nginx drops its privileges and logs through a link',
  skipUnless(existsSync(NGINX), `requires ${NGINX}`),
  async () => {
    const config = `daemon off; user www; pid /tmp/pid; events {}
    http { access_log /tmp/access.log; server { listen 80; root /site; } }`;
    const script = `echo www:x:33:33::/: >>/etc/passwd; echo www:x:33: >>/etc/group; mkdir -p /var/lib/nginx
    echo hello >/site/page; chown www /site/page; chmod 600 /site/page; ln -s /dev/stdout /tmp/access.log
    echo '${config}' >/tmp/config; exec ${NGINX} -e /dev/stderr -c /tmp/config`;
    const nginx = await start('nginx', `${PROGRAMS} --mount src=site,dst=/site`, script);
    await expect.poll(() => shell(nginx, '/bin/wget -qO- 127.0.0.1/page')).toBe('hello');
    await expect.poll(() => docker(`logs ${nginx}`)).toContain('GET /page');
    expect(await ownerOf(`/proc/${await pidOf(nginx)}`)).not.toBe('0:0');
  },
);

test('the ping of iputils works for every user', skipUnless(existsSync(PING), `requires ${PING}`), async () => {
  const task = await start('iputils', PROGRAMS);
  const gateway = /via (\S+)/.exec(await shell(task, '/bin/busybox ip route'))?.[1];
  for (const user of ['0', '70:71'])
    expect(await docker(`exec -u ${user} ${task} ${PING} -c1 -W60 ${gateway}`)).toContain('1 received');
});

test.each(['exec', 'run'])('ruche %s gives a hint for the ping of BusyBox', async (command) => {
  await expect(ruche(`${command} -n app ping 127.0.0.1`)).rejects.toThrow(
    /those of Alpine.*add the capability NET_RAW/,
  );
});

test('explain names the option that opts out, and gives a hint for a raw socket', async () => {
  await docker(`${CREATE} --name pinger busybox ping 127.0.0.1`);
  await expect.poll(() => ruche('explain pinger')).toContain('add the capability NET_RAW');
  await docker('service update -qd --no-resolve-image --cap-add NET_RAW pinger');
  const container = await waitFor('the task runs', async () => (await docker('ps -qf name=pinger')) || undefined);
  await expect.poll(() => docker(`logs ${container}`)).toContain('bytes from');
  expect(await ruche('explain pinger')).toContain('User namespace: off, because of the capability NET_RAW');
});

test('a mount that cannot be idmapped opts out visibly if it needs a privilege, and otherwise fails the task', async () => {
  await symlink('/sys/kernel', join(directory, 'link'));
  await start('unmapped', `--mount type=bind,ro,src=${directory}/link,dst=/link`);
  const label = 'com.docker.stack.namespace=shop';
  await docker(`volume create --label ${label} shop_own`);
  const volume = await docker('volume inspect -f {{.Mountpoint}} shop_own');
  const onNode = (...command: string[]) =>
    succeed('nsenter', [`--target=${fixture.daemon.pid}`, '--mount', ...command]);
  await onNode('mount', '-t', 'ramfs', 'ramfs', volume);
  onTestFinished(async () => void (await onNode('umount', volume)));
  await docker(`${CREATE} --name refused -l ${label} --mount src=shop_own,dst=/own,volume-label=${label} busybox true`);
  await expect.poll(() => ruche('explain refused')).toMatch(/does not support idmapped mounts.*userns_mode: host/);
  await expect
    .poll(() => fixture.daemon.get('/ruche/v1/status').then(JSON.stringify))
    .toContain('tasks of unmapped run without user namespaces');
  expect(await ruche('explain unmapped')).toMatch(/User namespace: off on .*cannot be idmapped/);
});

test.each(['running', 'stopped'])('cp, export, diff and commit keep the owners of a %s task', async (state) => {
  const task = await start(state, '--mount dst=/data');
  await shell(task, 'touch /owned; chown 70:71 /owned');
  if (state === 'stopped') await docker(`kill ${task}`);
  const [large, copy, archive] = [join(directory, 'large'), join(directory, state), join(directory, 'root.tar')];
  const content = Buffer.alloc(8 * 1024 ** 2, state);
  await writeFile(large, content, { mode: 0o600 });
  await chown(large, LARGE_ID, LARGE_ID);
  for (const target of ['/large', '/data/large']) await docker(`cp ${large} ${task}:${target}`);
  await docker(`cp ${task}:/data/large ${copy}`);
  expect(content.equals(await readFile(copy))).toBe(true);
  expect(await ownerOf(`${await docker(`inspect ${task} -f`, '{{(index .Mounts 0).Source}}')}/large`)).toBe('0:0');

  await docker(`export -o ${archive} ${task}`);
  expect(await succeed('tar', ['--numeric-owner', '-tvf', archive, 'large', 'owned'])).toMatch(
    / 0\/0 .*large\n.* 70\/71 .*owned/,
  );
  expect((await docker(`diff ${task}`)).split('\n')).toEqual(['A /data', 'A /large', 'A /owned']);
  await docker(`commit ${task} ${state}`);
  expect(await docker(`run --rm ${state} stat -c %u:%g /large /owned`)).toBe('0:0\n70:71');
});

test('a command gets a hint if it uses an ID that is too large', async () => {
  await expect(ruche(`exec -n app chown ${LARGE_ID} /data`)).rejects.toThrow('IDs of 3000000000 or more');
});

test("the private files of a client whose IDs are too large belong to the task's user", async () => {
  const project = join(directory, 'project');
  await mkdir(join(project, 'conf'), { recursive: true });
  for (const name of ['key', 'conf/key']) await writeFile(join(project, name), 'hidden', { mode: 0o600 });
  const volumes = ['./key:/key:ro', './conf:/conf:ro'];
  const reader = { image: 'busybox', command: 'sleep 999', stop_signal: 'SIGKILL', volumes };
  await writeFile(join(project, 'compose.yaml'), JSON.stringify({ services: { reader } }));
  await succeed('chown', ['-R', `${LARGE_ID}:${LARGE_ID}`, project]);
  await ruche(`deploy --yes --pull never -f ${project}/compose.yaml`);
  const task = await docker('ps -qf name=project_reader');
  expect(await shell(task, 'stat -c %u:%g:%a /key /conf/key; cat /key')).toBe('0:0:600\n0:0:600\nhidden');
});

test(
  'a task that uses up its inotify instances leaves those of other tasks and of the node',
  skipUnless(existsSync(PERL), `requires ${PERL}`),
  async () => {
    const inotifyInit = process.arch === 'arm64' ? 26 : 294;
    const exhaust = `${PERL} -e '$| = 1; $n++ while syscall(${inotifyInit}, 0) >= 0; print $n + 0, "\\n"; sleep shift'`;
    const greedy = await start('greedy', PROGRAMS, `exec ${exhaust} 999`);
    const count = await waitFor(
      'the task has all instances',
      async () => (await docker(`logs ${greedy}`)) || undefined,
    );
    expect(Number(count)).toBeGreaterThan(0);
    expect(await shell(await start('modest', PROGRAMS), `${exhaust} 0`)).toBe(count);
    expect(() => watch(directory).close()).not.toThrow();
    await docker('service rm greedy modest');
  },
);

test('a task can have its own limits on the resources that its namespace counts', async () => {
  const task = await start('limited', '--ulimit msgqueue=4096:8192 --ulimit nproc=50 --ulimit sigpending=70');
  expect(await shell(task, 'ulimit -q; ulimit -u; ulimit -i')).toBe('4096\n50\n70');
});

test('the status names a service with ulimits if the daemon lacks CAP_SYS_RESOURCE', async () => {
  const task = await start('bounded', '--ulimit nofile=500');
  const canChangeLimits = (await succeed('setpriv', ['--dump'])).includes('sys_resource');
  const isReported = async () => /tasks of .*bounded.* can use up/.test(await clusterStatus());
  await expect.poll(isReported).toBe(!canChangeLimits);
  expect(await shell(task, 'ulimit -n')).toBe('500');
  await docker('service rm bounded');
});

test(
  'a namespace as a whole has the limits that were requested for it',
  skipUnless(existsSync(PERL), `requires ${PERL}`),
  async () => {
    const namespace = await createUserNamespace({ key: process.pid, rlimits: { nproc: '5', memlock: '0' } });
    onTestFinished(() => closeSync(namespace));
    const countProcesses = '$n = 1; while ($n < 20 && defined($pid = fork)) { $pid or sleep 2, exit; $n++ } print $n';
    const enter = `--user=/proc/${process.pid}/fd/${namespace}`;
    expect(await succeed('nsenter', [enter, PERL, '-e', countProcesses])).toBe('5');
  },
);

/** Deploys a project whose only service is built from these instructions. */
async function deployBuilt(name: string, instructions: string, keys: object = {}): Promise<string> {
  const project = join(directory, name);
  await mkdir(project, { recursive: true });
  await writeFile(join(project, 'Dockerfile'), `FROM busybox\n${instructions}`);
  const deploy = { update_config: { monitor: '1s' } };
  const app = {
    build: { context: '.', network: 'none' },
    command: 'sleep 999',
    stop_signal: 'SIGKILL',
    deploy,
    ...keys,
  };
  await writeFile(join(project, 'compose.yaml'), JSON.stringify({ services: { app }, volumes: { data: {} } }));
  return await ruche(`deploy --yes --pull never --builder cluster -f ${project}/compose.yaml`);
}

test('root can change the files of an account from Active Directory, in an image and in a volume', async () => {
  const instructions = `RUN mkdir -m 700 /data /own && chown ${DOMAIN_ID}:${DOMAIN_ID} /data /own`;
  expect(await deployBuilt('domain', instructions, { volumes: ['data:/data'] })).not.toContain('user namespace');
  const task = await docker('ps -qf name=domain_app');
  await shell(task, 'touch /data/root /own/root');
  await docker(`exec -u ${DOMAIN_ID} ${task} touch /data/user /own/user`);
  const volume = await docker('volume inspect -f {{.Mountpoint}} domain_data');
  expect([await ownerOf(`${volume}/root`), await ownerOf(`${volume}/user`)]).toEqual(['0:0', `${DOMAIN_ID}:0`]);
});

test('a deployment names the files that would fail without an error, until the user has followed its advice', async () => {
  const instructions = `RUN mkdir /data && chown ${LARGE_ID} /data && touch /fping && chmod +x /fping`;
  const first = await deployBuilt('silent', instructions);
  expect(first).toMatch(/silent_app: \/fping cannot open raw sockets.*NET_RAW/);
  expect(first).toMatch(/silent_app: \/data has a user or group ID.*userns_mode: host/);
  expect(await ruche('explain silent_app')).toMatch(/User namespace: on, but .*fping/);

  const second = await deployBuilt('silent', `${instructions}\nRUN chown 70 /data`);
  expect([second.includes('/fping cannot'), second.includes('/data has')]).toEqual([true, false]);
  expect(await deployBuilt('silent', instructions, { cap_add: ['NET_RAW'] })).not.toMatch(/\/fping cannot|\/data has/);
});

test('a failed deployment names the way out of any operation that is not permitted', async () => {
  const keys = { command: 'chmod 666 /dev/zero', restart: 'always' };
  await expect(deployBuilt('denied', '', keys)).rejects.toThrow(/Operation not permitted.*userns_mode: host/s);
});

test('the next daemon adopts a task with its namespaces', async () => {
  await fixture.daemon.kill();
  await fixture.daemon.launch();
  expect(await shell(app, `hostname; ${WRITE_MARKER}`)).toBe('own\n555');
});
