import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { run } from '../../support/command.ts';
import { type Bed, engineKinds, makeBed } from '../../support/engines.ts';
import { startService, untilRunning } from '../../support/services.ts';

const WORD = 'a-word-that-no-disk-may-see';

describe.each(engineKinds)('secrets and configs on the %s engine', (engine) => {
  let bed: Bed;
  const docker = async (line: string, input = '') => (await bed.daemon.dockerOk(line.split(' '), { input })).trim();
  const inside = async (script: string) => {
    const { stdout } = await bed.daemon.docker(['exec', await docker('ps -q'), 'sh', '-c', script]);
    return stdout.trim();
  };
  /** The kinds of file system on which the node has the word, in clear or in base64. */
  const holders = async () => {
    const script = 'grep -rlFZ -D skip -e "$1" -e "$2" "$0" | xargs -0r stat -f -c %T | sort -u';
    return (await run('sh', ['-c', script, bed.daemon.directory, WORD, btoa(WORD)])).stdout.trim();
  };

  beforeAll(async () => {
    bed = await makeBed(engine);
    await bed.daemon.initSwarm();
    await docker('secret create key.1 -', WORD);
    await docker('config create site -', 'plain');
    await docker(
      'config create --template-driver golang greet -',
      '#!/bin/sh\necho {{.Service.Name}} {{secret "key"}}',
    );
    const flags = [
      ...[
        '--secret',
        'source=key.1,target=key',
        '--secret',
        'source=key.1,target=/etc/app/key,uid=33,gid=34,mode=0400',
      ],
      ...['--config', 'site', '--config', 'source=greet,target=/bin/greet,mode=0555', '--read-only'],
    ];
    await startService(bed.daemon, 'web', { flags });
  });
  afterAll(() => bed?.dispose());

  test('files stand where the service says, with its owners and modes, and can not be changed', async () => {
    expect((await inside('stat -c "%n %u:%g %a" /run/secrets/key /etc/app/key /site')).split('\n')).toEqual([
      '/run/secrets/key 0:0 444',
      '/etc/app/key 33:34 400',
      '/site 0:0 444',
    ]);
    expect(await inside('echo other > /site; cat /site; echo; greet')).toBe(`plain\nweb ${WORD}`);
  });

  test('a secret is in memory alone, and stays with its task while the daemon is killed', async () => {
    await bed.daemon.kill();
    expect(await holders()).toBe('tmpfs');
    await bed.daemon.launch();
    await untilRunning(bed.daemon, 'web');
    expect([await inside('cat /run/secrets/key'), await holders()]).toEqual([WORD, 'tmpfs']);
  });

  test('one that is replaced is gone from the node, and its ended container can still be looked into', async () => {
    const before = await docker('ps -q');
    await docker('secret create key.2 -', 'another');
    await docker('service update -d --no-resolve-image --secret-rm key.1 --secret-add source=key.2,target=key web');
    await expect.poll(() => inside('greet')).toBe('web another');
    await expect.poll(holders).toBe('');
    expect(await docker(`cp ${before}:/bin/sh -`)).toContain('ustar');
    await docker('secret rm key.1');
  });

  test('nothing is left once the service is gone', async () => {
    const ours = async () =>
      (await readdir(join(bed.daemon.directory, 'run'))).filter((name) => name.endsWith('-secrets'));
    expect(await ours()).toHaveLength(1);
    await docker('service rm web');
    await expect.poll(ours).toEqual([]);
  });
});
