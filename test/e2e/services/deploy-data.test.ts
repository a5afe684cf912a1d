// The data of Compose projects, on one node. The tests build on each other.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { commandsOn } from '../../support/backups.ts';
import { importImages } from '../../support/busybox.ts';
import { succeed } from '../../support/command.ts';
import { IDLE, runInTask, trackFiles, writeProjectFile } from '../../support/compose/project-directory.ts';
import { setHeartbeat } from '../../support/heartbeat.ts';
import { lab } from '../../support/lab.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';

const LAB = `data-${process.pid}`;

describe('the data of Compose projects', () => {
  let root: string;
  let swarm: LabSwarm;
  const socket = () => swarm.socketOf('node1');
  const { ruche } = commandsOn(socket);
  const write = (path: string, content: string, mode?: number) => writeProjectFile(root, path, content, mode);
  const inside = async (stack: string, script: string) =>
    (await runInTask(socket(), `${stack}_app`, script)).replaceAll('\n', ' ');

  /** Writes a project with one service, and returns the command that deploys it. */
  function project(stack: string, volumes: readonly string[]): string {
    const app = { image: 'app:1', command: ['sh', '-c', IDLE], volumes };
    return `deploy --pull never -f ${write(`${stack}/compose.yaml`, JSON.stringify({ services: { app }, volumes: { data: {} } }))}`;
  }

  beforeAll(async () => {
    root = mkdtempSync(join(tmpdir(), 'ruche-e2e-data-'));
    await succeed(process.execPath, ['dist/ruche.mjs', 'lab', 'up', '--lab', LAB, '--managers', '1', '--workers', '0']);
    swarm = await LabSwarm.attach(LAB);
    await setHeartbeat(socket(), 'long');
    await importImages({ socket: socket() }, { 'app:1': ['VOLUME /declared'] });
  });
  afterAll(async () => {
    await lab(['down', '--lab', LAB]);
    rmSync(root, { recursive: true, force: true });
  });

  test('a stack keeps its data through a deployment and a rollback', async () => {
    write('old/conf/site', 'site\n');
    write('old/conf/key', 'key\n', 0o600);
    write('old/settings', 'settings\n');
    write('host/row', '');
    const mounts = ['data:/named', '/anonymous', `${root}/host:/host`, './conf:/conf:ro', './settings:/settings'];
    await ruche(project('old', mounts));
    await inside('old', 'for name in named anonymous declared host; do echo $name > /$name/row; done');
    const read = () => inside('old', 'cat /*/row /conf/* /settings');
    const expected = 'anonymous declared host named key site settings';

    // The directory ./data must not be taken for the volume "data".
    await ruche(project('old', [...mounts, './data:/relative']));
    expect(await read()).toBe(expected);
    await ruche('stack rollback old 1 --yes');
    expect(await read()).toBe(expected);
  });

  test('untracked files that were sent are not deleted when Git starts to ignore them', async () => {
    const deploy = project('site', ['./data:/data']);
    write('site/data/settings', '1\n');
    await trackFiles(join(root, 'site'));
    write('site/data/photo', 'photo\n');
    await ruche(deploy, '--local-data copy');
    write('site/.gitignore', 'photo');
    write('site/data/settings', '2\n');
    write('site/data/photo', 'local\n');
    expect(await ruche(deploy)).toMatch(/Kept as deployed.*data\/photo/);
    expect(await inside('site', 'cat /data/*')).toBe('photo 2');
  });

  test('neither a rollback nor a checkout with other untracked files deletes untracked files unnoticed', async () => {
    const deploy = project('blog', ['./data:/data']);
    write('blog/data/settings', '');
    await trackFiles(join(root, 'blog'));
    await ruche(deploy);
    const photo = write('blog/data/photo', 'photo\n');
    await ruche(deploy, '--yes');
    await expect(ruche('stack rollback blog 1')).rejects.toThrow('1 deleted, which may not be in Git');
    await ruche('stack rollback blog 1 --yes');
    expect(await inside('blog', 'ls /data')).toBe('settings');
    await ruche('stack rollback blog 2 --yes');

    rmSync(photo);
    write('blog/data/other', '');
    await expect(ruche(deploy, '--yes --remove-untracked data')).rejects.toThrow('would delete or replace photo');
    await ruche(deploy, '--yes');
    expect(await inside('blog', 'ls /data')).toBe('other photo settings');
  });

  test("a built image's VOLUME keeps what is written there, and the plan names the new files that it hides", async () => {
    write('built/Dockerfile', 'FROM app:1\nCOPY . /app\nVOLUME /app/uploads\n');
    write('built/uploads/avatar', 'one\n');
    const app = { build: '.', command: ['sh', '-c', IDLE] };
    const deploy = `deploy --builder cluster -f ${write('built/compose.yaml', JSON.stringify({ services: { app } }))}`;
    await ruche(deploy);
    await inside('built', 'echo photo > /app/uploads/photo');
    write('built/code', '');
    expect(await ruche(deploy)).not.toContain('hides them');
    write('built/uploads/avatar', 'two\n');
    expect(await ruche(`${deploy} --yes`)).toContain('the volume built_app.app-uploads hides them');
    expect(await inside('built', 'cat /app/uploads/*')).toBe('one photo');
  });

  test('the commands in a plan take the data to another volume of the stack', async () => {
    await ruche(project('named', ['/rows']));
    await inside('named', 'echo row > /rows/row');
    const deploy = project('named', ['data:/rows']);
    const [, commands = ''] = /first run: (.+)/.exec(await ruche(deploy, '--dry-run').catch(String)) ?? [];
    for (const command of commands.split(' && ')) await ruche(command.replace('ruche ', '').replace('~', root));
    expect(await ruche(deploy, '--yes')).toContain('the data that is already in the volume named_data');
    expect(await inside('named', 'cat /rows/row')).toBe('row');
    expect(JSON.parse(await ruche('volume inspect named_data'))).toMatchObject([{ Stack: 'named' }]);
  });

  test('a volume with a name of its own still belongs to its stack after it was in the trash', async () => {
    const app = { image: 'app:1', command: ['sh', '-c', IDLE], volumes: ['data:/data'] };
    const compose = JSON.stringify({ services: { app }, volumes: { data: { name: 'archive' } } });
    await ruche(`deploy --pull never -f ${write('custom/compose.yaml', compose)}`);
    await inside('custom', 'touch /data/row');
    await ruche('stack rm custom --volumes --yes');
    await ruche('restore custom --from-trash --yes');
    expect(await ruche('stack rm custom --volumes --yes')).toContain('Removed the volume archive');
  });

  test('an ignored file in a mounted project follows its own mount', async () => {
    const deploy = project('php', ['.:/www', './.env:/www/.env:ro']);
    write('php/.gitignore', '.env');
    await trackFiles(join(root, 'php'));
    write('php/.env', 'MAIL=old\n');
    expect(await ruche(deploy)).not.toContain('make Git ignore them');
    write('php/.env', 'MAIL=new\n');
    await ruche(deploy, '--yes --accept untracked:.env');
    expect(await inside('php', 'cat /www/.env')).toBe('MAIL=new');
  });

  test("the plan of an import warns that it replaces the project's files", async () => {
    expect(await ruche(`volume import site_data-d872e2a5 ${root}/host --dry-run`)).toContain(
      "replaces the project's files in ./data",
    );
  });
});
