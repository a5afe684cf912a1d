// Relative bind mounts, deployed over HTTPS by an operator without privileges. The tests of one engine share a stack, and build on each other.

import { hash, randomBytes } from 'node:crypto';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { labHostAddress } from '../../../src/lab/plan/names.ts';
import { requiresRestic } from '../../support/backups.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { advice, projectWith } from '../../support/compose-advice.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { createFastRepository } from '../../support/restic-repository.ts';
import { SHORT_WAITS } from '../../support/short-waits.ts';
import { engineIndependent } from '../../support/skip.ts';

const LONG = { timeout: 600_000 };
const POLL = { timeout: 120_000, interval: 1_000 };
const DOCKERFILE = `FROM busybox
RUN mkdir -p /sites /etc && touch /sites/default.conf && echo app:x:1234:4321::/:/bin/sh >> /etc/passwd
USER app`;

let swarm: LabSwarm;
let root: string;

async function ruche(line: string, user: 'operator' | 'root' = 'operator') {
  const DOCKER_HOST = user === 'root' ? `unix://${swarm.socketOf('node1')}` : '';
  const env = { DOCKER_CONFIG: join(root, user), DOCKER_HOST, DOCKER_CONTEXT: user === 'root' ? '' : 'ruche' };
  const { status, stdout, stderr } = await run(process.execPath, ['dist/ruche.mjs', ...line.split(' ')], {
    env,
    timeoutMs: 300_000,
  });
  return { status, output: stdout + stderr };
}

async function exitsWith(expected: number, command: ReturnType<typeof ruche>): Promise<string> {
  const { status, output } = await command;
  expect(status, output).toBe(expected);
  return output;
}

const docker = async (host: string, ...args: string[]) =>
  (await succeed('docker', ['-H', `unix://${swarm.socketOf(host)}`, ...args])).trim();

/** Runs a script in the task of a service, and returns the words of its output. */
async function inside(host: string, service: string, script: string): Promise<string> {
  const id = await docker(host, 'ps', '-q', '--filter', `label=com.docker.swarm.service.name=${service}`);
  return (await docker(host, 'exec', id, 'sh', '-ec', script)).replaceAll(/\s+/g, ' ');
}

function write(path: string, content: string | Buffer, mode = 0o644): string {
  const file = join(root, path);
  fs.mkdirSync(dirname(file), { recursive: true });
  fs.writeFileSync(file, content, { mode });
  return file;
}

function service(host: string | undefined, volumes: readonly string[], keys: object = {}) {
  const placement = { constraints: host === undefined ? [] : [`node.hostname==${host}`] };
  const { monitor } = SHORT_WAITS;
  const deploy = { placement, update_config: { monitor }, rollback_config: { monitor } };
  return { image: 'app', command: ['sh', '-c', 'trap "exit 0" TERM; sleep 9999 & wait'], volumes, deploy, ...keys };
}

function deployStack(stack: string, services: object, ...flags: string[]) {
  const file = write(`${stack}/compose.yaml`, JSON.stringify({ services }));
  return ruche(['deploy --pull never --timeout 2m -f', file, ...flags].join(' '));
}

beforeAll(async () => {
  root = fs.mkdtempSync(join(tmpdir(), 'ruche-e2e-directories-'));
  swarm = await LabSwarm.up(`directories-${process.pid}`, { managers: 1, workers: 1, heartbeat: 'long' });
  await swarm.switchToDockerEngine('node2');
  await docker('node1', 'build', '--network=none', '-t', 'app', dirname(write('image/Dockerfile', DOCKERFILE)));
  const fingerprint = /sha256:\w+/.exec(await exitsWith(0, ruche('endpoint enable', 'root')))?.[0];
  const password = `--password-file ${write('password', 'correct horse battery')}`;
  await exitsWith(0, ruche(`user create alice --role operator ${password}`, 'root'));
  const login = `login https://${labHostAddress(swarm.lab, { name: 'node1' })}:2378 --fingerprint ${fingerprint} -u alice ${password}`;
  await waitFor('the login', async () => (await ruche(login)).status === 0);
}, LONG.timeout);
afterAll(async () => {
  await swarm?.down();
  fs.rmSync(root, { recursive: true, force: true });
});

describe.each([
  ['embedded', 'node1'],
  ['docker', 'node2'],
])('on the %s engine', LONG, (stack, host) => {
  const services = {
    app: service(host, ['./data:/data', './conf:/conf', './uploads:/conf/uploads']),
    web: service(host, ['./sites:/sites:ro', './data/public:/sites/public', './conf/a:/a:ro', './empty:/empty:ro']),
  };
  const put = (path: string, content: string, mode?: number) => write(`${stack}/${path}`, content, mode);
  const app = (script: string) => inside(host, `${stack}_app`, script);
  const web = (script: string) => inside(host, `${stack}_web`, script);
  async function deploy(flags: readonly string[] = [], changes: object = {}) {
    for (const command of ['init', 'add']) await succeed('git', ['-C', join(root, stack), command, '.']);
    return await deployStack(stack, { ...services, ...changes }, ...flags);
  }

  test('containers see what they would see under Compose, once the user has chosen what happens to local data', async () => {
    put('.gitignore', 'uploads');
    for (const path of ['conf/a', 'conf/old', 'uploads/photo']) put(path, '1\n');
    for (const path of ['conf/key', 'sites/key']) put(path, 'secret\n', 0o600);
    put('sites/empty', '', 0o755);
    put('empty', '');
    fs.symlinkSync('key', join(root, stack, 'sites/link'));
    expect(await exitsWith(1, deploy(['--yes']))).toContain('./uploads has files that Git ignores');
    await exitsWith(0, deploy(['--local-data copy']));

    expect(await web('cd /sites; ls -A; stat -c %a empty key; cat link /a /empty')).toBe(
      'empty key link public 755 600 secret 1',
    );
    await expect(web('touch /sites/new')).rejects.toThrow('Read-only');
    expect(await app('cd /conf; ls -A; stat -c %u:%g:%a key; cat key uploads/photo')).toBe(
      'a key old uploads 1234:4321:600 secret 1',
    );
    await app('echo row > /data/row; echo page > /data/public/page; touch /conf/uploads/new');
    expect(await web('cat /sites/public/page; test ! -e /.ruche')).toBe('page');
    expect(await exitsWith(0, deploy())).toMatch(/They are not sent.*is unchanged/s);
    expect(await exitsWith(0, ruche(`run ${stack}_web cat /sites/key /sites/public/page`))).toContain('secret\npage');
  });

  test("a release applies the project's changes, a rollback reverses them, and the data stays", async () => {
    for (const path of ['conf/a', 'conf/new', 'conf/key', 'uploads/photo']) put(path, '2\n');
    fs.rmSync(join(root, stack, 'conf/old'));
    expect(await exitsWith(1, deploy(['app']))).toContain('deploy both services');
    await exitsWith(0, deploy());
    const script = 'cd /conf; ls -A; cat a key uploads/photo /data/row';
    expect([await app(script), await web('cat /a')]).toEqual(['a key new uploads 2 2 1 row', '2']);
    await exitsWith(0, ruche(`stack rollback ${stack} --yes`));
    expect(await app(script)).toBe('a key old uploads 1 secret 1 row');
  });

  test(
    'the files of a failed job do not stay with the services that waited for it',
    engineIndependent(stack),
    async () => {
      const depends_on = { migrate: { condition: 'service_completed_successfully' } };
      const migrate = service(host, ['./conf:/conf'], { command: 'grep 1 /conf/a' });
      await exitsWith(
        1,
        deploy([], { migrate, app: { ...services.app, depends_on }, web: { ...services.web, depends_on } }),
      );
      expect(await app('cat /conf/a /conf/old')).toBe('1 1');
    },
  );

  test('a file that the application has changed is overwritten only on request', engineIndependent(stack), async () => {
    await app('echo mine > /conf/a; touch /dev/shm/same-task');
    expect(await exitsWith(1, deploy(['--yes']))).toMatch(/created or changed a; .*--file-conflicts/);
    await app('test -e /dev/shm/same-task');
    await exitsWith(0, deploy(['--file-conflicts keep']));
    expect(await app('cat /conf/a /conf/new')).toBe('mine 2');
    put('conf/a', '3\n');
    await exitsWith(0, deploy(['--file-conflicts overwrite --yes']));
    expect(await app('cat /conf/a')).toBe('3');
  });

  test('an export pauses a container that writes to a path in the volume', async () => {
    await exitsWith(0, ruche(`volume export ${stack}_data-d872e2a5 ${root}/${stack}.tar --yes`));
    // The CLI rounds `--until` down to a whole second, so it omits the newest events.
    const pauses = () => docker(host, 'events', '--since=10m', '--until=0s', '--filter=event=pause');
    await expect.poll(pauses).toContain(`${stack}_web`);
  });

  test('a write to a single file is kept or fails, and a task finds the files that Docker adds', async () => {
    const name = `${stack}-files`;
    const files = ['settings', 'key', 'empty', 'large'];
    for (const directory of ['own', 'fixed']) {
      write(`${name}/${directory}/settings`, 'a\n');
      write(`${name}/${directory}/key`, 'b\n', 0o600);
      write(`${name}/${directory}/empty`, '');
      write(`${name}/${directory}/large`, Buffer.alloc(2 * 1024 ** 2));
    }
    write(`${name}/app.db`, 'rows\n');
    const mounts = files.flatMap((file) => [`./own/${file}:/own/${file}`, `./fixed/${file}:/fixed/${file}`]);
    const server = service(host, ['./state:/own', ...mounts, './app.db:/app.db:rw'], { user: '0' });
    await exitsWith(0, deployStack(name, { server }));

    const shell = (script: string) => inside(host, `${name}_server`, script);
    expect(await shell('cat /own/settings /own/key /app.db; stat -c %s /own/large')).toBe('a b rows 2097152');
    // The entrypoints of Redis, MongoDB and RabbitMQ do this to their data directories.
    expect(await shell('chown -R 999:998 /own; chmod 640 /own/*; stat -c %u:%g:%a /own/* | uniq')).toBe('999:998:640');
    expect(await shell('tee /fixed/* < /dev/null 2>&1 | grep -c Read-only')).toBe('4');
    expect(await shell('stat -c %s:%a /.dockerenv; readlink /etc/mtab')).toBe('0:755 /proc/mounts');

    await shell('for file in /own/* /app.db; do echo changed > $file; done');
    await exitsWith(0, deployStack(name, { server: { ...server, environment: { RELEASE: '2' } } }));
    expect(await shell('grep -l changed /own/* /app.db | wc -l')).toBe('5');
    await exitsWith(0, ruche(`stack rm ${name} --volumes --yes`, 'root'));
  });

  test('a link in a volume cannot lead a mount to the host', async () => {
    await app(`mv /data/public /data/moved; ln -s ${root} /data/public`);
    await docker('node1', 'service', 'update', '--detach', '--force', `${stack}_web`);
    await expect
      .poll(() => docker('node1', 'service', 'ps', '--no-trunc', `${stack}_web`), POLL)
      .toContain('out of the volume');
  });

  test('read-only content is deleted with its last container', async () => {
    await exitsWith(0, ruche(`stack rm ${stack} --yes`));
    await expect.poll(() => docker(host, 'volume', 'ls', '-q'), POLL).not.toContain('ruche-files');
  });
});

test(
  'a directory of 100 MB is uploaded, a change sends only a part of it, and no other stack can mount it',
  LONG,
  async () => {
    const files = Array.from({ length: 100 }, () => randomBytes(1_000_000));
    for (const [at, bytes] of files.entries()) write(`large/assets/${100 + at}`, bytes);
    const services = { web: service('node2', ['./assets:/assets:ro']) };
    await exitsWith(0, deployStack('large', services));
    expect(await inside('node2', 'large_web', 'cat /assets/* | md5sum')).toBe(`${hash('md5', Buffer.concat(files))} -`);
    write('large/assets/new', 'new');
    expect(await exitsWith(0, deployStack('large', services, '--dry-run'))).toMatch(
      /sent ([0-3]?\d(\.\d+)? ?M|[\d.]+ ?K)/,
    );

    const label = 'ruche.project.directories';
    const value = await docker(
      'node1',
      'service',
      'inspect',
      '-f',
      `{{index .Spec.TaskTemplate.ContainerSpec.Labels "${label}"}}`,
      'large_web',
    );
    const labels = { [label]: value.replace(/large_[\w-]+/, 'other_copy') };
    const project = { services: { web: service('node2', ['copy:/copy:ro'], { labels }) }, volumes: { copy: {} } };
    const file = write('other/compose.yaml', JSON.stringify(project));
    expect(await exitsWith(1, ruche(`deploy --pull never -f ${file}`))).toContain(
      'does not have files of the stack other',
    );
  },
);

test(
  'without Git, changes need confirmation, also after a move, and a missing directory deletes nothing',
  LONG,
  async () => {
    const deploy = (...flags: string[]) =>
      deployStack('plain', { app: service(undefined, ['./data:/data', '../image:/image:ro']) }, ...flags);
    for (const name of ['a', 'installer']) write(`plain/data/${name}`, '1');
    await exitsWith(0, deploy());
    const from = await docker('node1', 'service', 'ps', '--format={{.Node}}', 'plain_app');
    const to = from === 'node1' ? 'node2' : 'node1';
    await inside(from, 'plain_app', 'rm /data/installer');
    await exitsWith(0, ruche(`volume move plain_app ${to} --yes`, 'root'));
    write('plain/data/a', '2');
    expect(await exitsWith(1, deploy())).toContain('not all of its files are in Git');
    await exitsWith(0, deploy('--yes'));
    fs.rmSync(join(root, 'plain/data'), { recursive: true });
    expect(await exitsWith(1, deploy('--yes'))).toContain('would delete a');
    await exitsWith(0, deploy('--yes --file-conflicts keep'));
    expect(await inside(to, 'plain_app', 'ls /data; cat /data/a')).toBe('a 2');
  },
);

test("a restore applies later releases again, and keeps what may be the application's", {
  ...LONG,
  ...requiresRestic,
}, async () => {
  async function deploy(...flags: string[]) {
    for (const args of [['init'], ['add', 'site']]) await succeed('git', ['-C', join(root, 'saved'), ...args]);
    await exitsWith(0, deployStack('saved', { app: service('node2', ['./site:/site', './seed:/seed']) }, ...flags));
  }
  for (const path of ['site/changed', 'site/deleted', 'site/edited', 'seed/a', 'seed/b']) write(`saved/${path}`, '1');
  await deploy('--yes');
  await inside('node2', 'saved_app', 'echo mine > /site/edited; echo saved > /site/row');
  await createFastRepository(join(root, 'backups'), join(root, 'password'));
  await exitsWith(0, ruche(`backup repository set ${root}/backups --password-file ${root}/password`, 'root'));
  await exitsWith(0, ruche('backup now saved_app'));

  for (const name of ['added', 'changed', 'edited']) write(`saved/site/${name}`, '2');
  for (const path of ['site/deleted', 'seed/b']) fs.rmSync(join(root, 'saved', path));
  await deploy('--yes --file-conflicts keep --remove-untracked seed');
  await inside('node2', 'saved_app', 'echo later > /site/row');
  await exitsWith(0, ruche('volume restore saved_app --snapshot latest --yes'));
  expect(await inside('node2', 'saved_app', 'cd /site; grep . *; ls /seed')).toBe(
    'added:2 changed:2 edited:mine row:saved a b',
  );
});

test('services with different users can write to a directory that they share', LONG, async () => {
  const services = { a: service('node1', ['./data:/data']), b: service('node1', ['./data:/data'], { user: '2000' }) };
  await exitsWith(0, deployStack('users', services));
  await inside('node1', 'users_a', 'touch /data/a');
  expect(await inside('node1', 'users_b', 'touch /data/b; stat -c %u /data/*')).toBe('1234 2000');
});

test('a release fails and rolls back if the application writes a changed file while it stops', LONG, async () => {
  const command = ['sh', '-c', 'trap "echo saved > /data/a; exit 0" TERM; sleep 9999 & wait'];
  const deploy = () => deployStack('late', { app: service('node1', ['./data:/data'], { command }) }, '--yes');
  write('late/data/a', '1');
  await exitsWith(0, deploy());
  write('late/data/a', '2');
  expect(await exitsWith(1, deploy())).toContain('--file-conflicts');
  expect(await inside('node1', 'late_app', 'cat /data/a')).toBe('saved');
});

test('a route serves a certificate from a file of the project that no task mounts', LONG, async () => {
  await exitsWith(0, ruche('ingress enable', 'root'));
  const request = 'req -x509 -newkey rsa:2048 -nodes -keyout - -subj /CN=site -addext subjectAltName=DNS:site.test';
  const pem = write('site/site.pem', await succeed('openssl', request.split(' ')));
  write('site/www/index.html', 'hello');
  const labels = { 'ruche.http.host': 'site.test', 'ruche.http.port': '3000', 'ruche.http.tls': 'secret:site_tls' };
  const web = service(undefined, ['./www:/www:ro'], { command: 'httpd -f -p 3000 -h /www', deploy: { labels } });
  const file = write('site/compose.yaml', JSON.stringify({ services: { web }, secrets: { tls: { file: pem } } }));
  await exitsWith(0, ruche(`deploy --pull never -f ${file}`, 'root'));
  const address = labHostAddress(swarm.lab, { name: 'node1' });
  const args = `-sf --noproxy * --cacert ${pem} --resolve site.test:443:${address} https://site.test/`;
  await expect.poll(() => succeed('curl', args.split(' ')), POLL).toBe('hello');
});

test('the lines that errors suggest can be deployed', LONG, async () => {
  const missing = write('advice/compose.yaml', projectWith(['build: missing']));
  expect(await exitsWith(1, ruche(`deploy -f ${missing}`, 'root'))).toMatch(/has no Dockerfile.*--yes/);
  expect(await exitsWith(1, ruche(`deploy --build -f ${missing}`, 'root'))).toMatch(/compose.yaml:4: .*--no-build/);
  const file = write(
    'advice/compose.yaml',
    projectWith(['build: missing', ...new Set(advice.map(({ corrected }) => corrected))]),
  );
  await exitsWith(0, ruche(`deploy --no-build --pull never --timeout 2m -f ${file}`, 'root'));
});
