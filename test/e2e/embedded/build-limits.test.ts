import { mkdtemp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Cluster } from '../../support/cluster.ts';
import { succeed } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';

/** Only the limit of 2 GB ends this, so that a missing memory limit fails the test and not the machine. */
const ALLOCATE = 'ulimit -v 2000000; text=x; while :; do text=$text$text; done';
/** `dd` keeps its buffer for as long as nothing reads its output. */
const hold = (megabytes: number, seconds: number) =>
  `(dd if=/dev/zero bs=${megabytes}M count=1; [ $? != 137 ] || { touch /killed; killall sleep; }) | sleep ${seconds}; [ ! -e /killed ]`;

describe('the builds on a node', requiresDockerd, () => {
  let cluster: Cluster;
  const ruche = (...args: string[]) =>
    succeed(process.execPath, ['dist/ruche.mjs', ...args, '--socket', cluster.manager.socket]);

  async function project(script: string): Promise<string> {
    const directory = await mkdtemp(join(cluster.manager.directory, 'project-'));
    await writeFile(join(directory, 'Dockerfile'), `FROM busybox\nRUN ${script}\n`);
    await writeFile(join(directory, 'compose.yaml'), 'services: {web: {build: ., deploy: {replicas: 0}}}');
    return directory;
  }

  const deploy = async (stack: string, script: string) =>
    ruche(
      'deploy',
      '--yes',
      '--builder',
      'cluster',
      '--name',
      stack,
      '-f',
      join(await project(script), 'compose.yaml'),
    );
  const build = async (node: string, script: string, ...flags: string[]) =>
    cluster.node(node).dockerOk(['build', '--no-cache', '--network=none', ...flags, await project(script)], {
      env: { DOCKER_BUILDKIT: '0' },
    });

  beforeAll(async () => {
    const configuration = () => ({ buildMemoryBytes: 128 * 1024 ** 2, logLevel: 'debug' });
    cluster = await Cluster.start({
      workers: 1,
      heartbeat: 'long',
      isolateNetworks: true,
      hasDockerNode: true,
      configuration,
    });
  });
  afterAll(() => cluster?.dispose());

  test('fail with a clear error if they allocate without end, while the manager keeps answering', async () => {
    let outcome: string | undefined;
    void deploy('greedy', ALLOCATE)
      .catch(String)
      .then((text) => {
        outcome = text;
      });
    for (let write = 0; outcome === undefined; write++)
      await cluster.docker('node', 'update', '--label-add', `write=${write}`, 'node1');
    expect(outcome).toMatch(/line 2: RUN .*ran out of memory.* 128 MiB.*buildMemoryBytes/);
  });

  test('share one memory limit, even if they set their own', async () => {
    await build('node1', hold(80, 1));
    const builds = [build('node1', hold(80, 60)), build('node1', hold(80, 60), '--memory=120m')];
    await expect(Promise.race(builds)).rejects.toThrow('ran out of memory');
    for (const id of (await cluster.docker('ps', '-q')).match(/\w+/g) ?? []) await cluster.docker('kill', id);
    await Promise.allSettled(builds);
  });

  test.each(['node1', 'node2'])('have a memory limit and a low CPU weight on %s', async (node) => {
    const files = 'memory/memory.limit_in_bytes cpu/cpu.shares memory.max cpu.weight';
    const output = await build(node, `cd /sys/fs/cgroup; echo limits $(cat ${files} 2> /dev/null)`);
    expect(output).toMatch(/^limits 134217728 (102|1?\d)$/m);
  });

  test.each(['node1', 'node2'])('cannot raise the limit with --memory on %s', async (node) => {
    const script = 'cd /sys/fs/cgroup; echo limit $(cat memory/memory.limit_in_bytes memory.max 2> /dev/null)';
    expect(await build(node, script, '--memory=1g')).toMatch(/^limit 134217728$/m);
  });

  test('leave no image behind that no revision needs', async () => {
    const built = async () =>
      (await cluster.docker('images', '--format', '{{.Repository}}:{{.Tag}}')).match(/.*:build-/g);
    await deploy('kept', 'touch /first');
    await deploy('kept', 'touch /second');
    await deploy('gone', 'touch /third');
    await expect
      .poll(() => cluster.manager.output, { timeout: 120_000 })
      .toMatch(/gone.web:build.*is in use|is in use.*gone.web:build/);
    await ruche('stack', 'rm', '--yes', 'gone');
    const kept = expect.stringContaining('kept');
    await expect.poll(built, { timeout: 120_000, interval: 1_000 }).toEqual([kept, kept]);
  });
});
