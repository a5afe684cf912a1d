import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { run } from '../../support/command.ts';
import { createDaemonFixture, type DaemonFixture, engineKinds } from '../../support/engines.ts';
import { startService, waitForReplicas } from '../../support/services.ts';

const SECRET_VALUE = 'a-word-that-no-disk-may-see';

describe.each(engineKinds)('secrets and configs on the %s engine', (engine) => {
  let fixture: DaemonFixture;
  const docker = async (line: string, input = '') => (await fixture.daemon.dockerOk(line.split(' '), { input })).trim();
  const execInTask = async (script: string) => {
    const { stdout } = await fixture.daemon.docker(['exec', await docker('ps -q'), 'sh', '-c', script]);
    return stdout.trim();
  };
  /** Returns the types of the file systems on which the node stores the secret, in plaintext or base64. */
  const fileSystemsWithSecret = async () => {
    const script = 'grep -rlFZ -D skip -e "$1" -e "$2" "$0" | xargs -0r stat -f -c %T | sort -u';
    return (await run('sh', ['-c', script, fixture.daemon.directory, SECRET_VALUE, btoa(SECRET_VALUE)])).stdout.trim();
  };

  beforeAll(async () => {
    fixture = await createDaemonFixture(engine);
    await fixture.daemon.initSwarm();
    await docker('secret create key.1 -', SECRET_VALUE);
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
    await startService(fixture.daemon, 'web', { flags });
  });
  afterAll(() => fixture?.dispose());

  test('mounts files read-only with the target, owner and mode from the service spec', async () => {
    expect((await execInTask('stat -c "%n %u:%g %a" /run/secrets/key /etc/app/key /site')).split('\n')).toEqual([
      '/run/secrets/key 0:0 444',
      '/etc/app/key 33:34 400',
      '/site 0:0 444',
    ]);
    expect(await execInTask('echo other > /site; cat /site; echo; greet')).toBe(`plain\nweb ${SECRET_VALUE}`);
  });

  test('stores a secret only in memory and keeps it available to its task across a daemon crash', async () => {
    await fixture.daemon.kill();
    expect(await fileSystemsWithSecret()).toBe('tmpfs');
    await fixture.daemon.launch();
    await waitForReplicas(fixture.daemon, 'web');
    expect([await execInTask('cat /run/secrets/key'), await fileSystemsWithSecret()]).toEqual([SECRET_VALUE, 'tmpfs']);
  });

  test('removes a replaced secret from the node, and docker cp still works on the exited container', async () => {
    const before = await docker('ps -q');
    await docker('secret create key.2 -', 'another');
    await docker('service update -d --no-resolve-image --secret-rm key.1 --secret-add source=key.2,target=key web');
    await expect.poll(() => execInTask('greet')).toBe('web another');
    await expect.poll(fileSystemsWithSecret).toBe('');
    expect(await docker(`cp ${before}:/bin/sh -`)).toContain('ustar');
    await docker('secret rm key.1');
  });

  test('removes the secrets directory when the service is removed', async () => {
    const secretDirectories = async () =>
      (await readdir(join(fixture.daemon.directory, 'run'))).filter((name) => name.endsWith('-secrets'));
    expect(await secretDirectories()).toHaveLength(1);
    await docker('service rm web');
    await expect.poll(secretDirectories).toEqual([]);
  });
});
