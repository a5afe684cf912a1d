// Each test also runs on a Docker Engine, which is the reference.
import { readlinkSync } from 'node:fs';
import { hostname } from 'node:os';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { killNow } from '../../../src/os/index.ts';
import { createDaemonFixture, type DaemonFixture, engineKinds } from '../../support/engines.ts';

describe.each(engineKinds)('container options on the %s engine', (engine) => {
  let fixture: DaemonFixture;
  beforeAll(async () => {
    fixture = await createDaemonFixture(engine);
  });
  afterAll(() => fixture?.dispose());
  afterEach(() => fixture.daemon.clean());

  const ok = (line: string, ...args: string[]) => fixture.daemon.dockerOk([...line.split(' '), ...args]);
  const run = (options: string, script: string) => ok(`run --network none ${options} busybox sh -c`, script);
  const sleeper = (options: string) => run(`-d --stop-timeout 0 ${options}`, 'exec sleep 9999');
  const inspect = (name: string, format: string) => ok(`inspect ${name} --format`, format);
  const status = (name: string) => inspect(name, '{{.State.Status}} {{.RestartCount}}');
  const pidOf = async (name: string) => Number(await inspect(name, '{{.State.Pid}}'));

  test('--restart on-failure stops after its retries or a success', async () => {
    await run('-d --name fails --restart on-failure:2', 'echo ran; exit 3');
    await run('-d --name recovers --restart on-failure', '[ -e /ran ] || { touch /ran; exit 1; }');
    await expect.poll(() => status('fails')).toBe('exited 2');
    expect(await ok('logs fails')).toBe('ran\nran\nran');
    await expect.poll(() => status('recovers')).toBe('exited 1');
  });

  test('a restarting container is listed, is not pruned, and can be stopped', async () => {
    await run('-d --name loop --restart always', 'exit 4');
    await expect.poll(() => ok('ps --format {{.Status}}')).toMatch(/^Restarting \(4\)/);
    await ok('container prune --force');
    await ok('stop loop');
    await expect.poll(() => status('loop')).toMatch(/^exited/);
  });

  test('a manual restart keeps the policy, and a kill suspends it', async () => {
    await sleeper('--name web --restart unless-stopped');
    await ok('restart web');
    killNow(await pidOf('web'));
    await expect.poll(() => status('web')).toBe('running 1');
    await ok('kill web');
    expect(await status('web')).toBe('exited 1');
  });

  if (engine === 'embedded')
    test('restart policies apply when the daemon starts', async () => {
      await sleeper('--name always --restart always');
      await sleeper('--name stopped --restart unless-stopped');
      await sleeper('--name died --restart unless-stopped');
      await ok('stop always stopped');
      const pid = await pidOf('died');
      await fixture.daemon.kill();
      killNow(pid);
      await fixture.daemon.launch();
      await expect.poll(() => status('died')).toBe('running 1');
      await expect.poll(() => status('always')).toBe('running 1');
      expect(await status('stopped')).toBe('exited 0');
    });

  // dockerd 20.10 requests every capability, so it fails on hosts that withhold one.
  if (engine === 'embedded')
    test('--privileged grants mounts, devices and kernel settings', async () => {
      const script = 'mount -t tmpfs none /tmp && : </dev/loop-control && echo 1 >/proc/sys/net/ipv4/ip_forward';
      expect(await run('--privileged', `${script} && grep Seccomp: /proc/1/status`)).toMatch(/0$/);
      await expect(run('--rm', script)).rejects.toThrow(/permission denied/);
    });

  // With a Docker Engine, the result depends on its version of runc.
  if (engine === 'embedded')
    test('a tmpfs gets its mode even if the directory exists', async () => {
      const mounts = '--mount type=tmpfs,dst=/tmp,tmpfs-mode=700 --tmpfs /new:mode=1770';
      expect(await run(`--name modes ${mounts}`, 'stat -c %a /tmp /new')).toBe('700\n1770');
      expect(await ok('start --attach modes')).toBe('700\n1770');
    });

  test('--device adds a device with its permissions', async () => {
    await run('--device /dev/fuse:/dev/other', '[ -c /dev/other ] && : <>/dev/other');
    await expect(run('--device /dev/fuse:/dev/other:r', ': >/dev/other')).rejects.toThrow(/not permitted/);
    await expect(run('--device /dev/missing', 'true')).rejects.toThrow(/device "\/dev\/missing"/);
  });

  test('--pid and --uts share namespaces', async () => {
    expect(await run('--pid host --uts host', 'readlink /proc/self/ns/pid; hostname')).toBe(
      `${readlinkSync('/proc/self/ns/pid')}\n${hostname()}`,
    );
    await sleeper('--name target');
    expect(await run('--pid container:target', 'cat /proc/1/cmdline')).toContain('9999');
    await ok('stop target');
    await expect(run('--pid container:target', 'true')).rejects.toThrow(/running/);
  });

  test('--volumes-from shares a volume, which outlives its first container', async () => {
    await run('--name data -v /data', 'echo kept >/data/file');
    await expect(run('--volumes-from data:ro', 'touch /data/new')).rejects.toThrow(/Read-only/);
    await sleeper('--name reader --volumes-from data');
    await ok('rm --volumes data');
    expect(await ok('exec reader cat /data/file')).toBe('kept');
  });

  test('CPU shares, CPU sets and the size of /dev/shm take effect', async () => {
    const script = 'nproc; df -m /dev/shm; cd /sys/fs/cgroup; cat cpu/cpu.shares || cat cpu.weight';
    expect(await run('--cpu-shares 2 --cpuset-cpus 0 --shm-size 7m', script)).toMatch(/^1\n.*\nshm +7 .*\n[12]$/);
  });

  test('docker update changes limits immediately and for later runs', async () => {
    const script = 'cd /sys/fs/cgroup; cat memory/memory.limit_in_bytes pids/pids.max || cat memory.max pids.max';
    await sleeper('--name web --memory 32m');
    await ok('update --memory 128m --memory-swap 128m --pids-limit 50 web');
    await expect(ok('update --memory 1m web')).rejects.toThrow(/6MB/);
    expect(await ok('exec web sh -c', script)).toBe('134217728\n50');
    await ok('stop web');
    await ok('update --restart always web');
    expect(await status('web')).toBe('exited 0');
    await ok('start web');
    killNow(await pidOf('web'));
    await expect.poll(() => status('web')).toBe('running 1');
    expect(await ok('exec web sh -c', script)).toBe('134217728\n50');
  });
});
