import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { describe, expect, onTestFinished, test } from 'vitest';
import { requiresDockerd } from '../../support/dockerd.ts';
import { createDaemonFixture, engineKinds } from '../../support/engines.ts';

describe.each(engineKinds)('ruche exec on the %s engine', (engine) => {
  test(
    'waits for a paused container, and then runs the command',
    engine === 'docker' ? requiresDockerd : {},
    async () => {
      const { daemon, dispose } = await createDaemonFixture(engine);
      onTestFinished(dispose);
      await daemon.dockerOk('run -d --name db.1 --network none --stop-signal KILL busybox sleep 86400'.split(' '));
      await daemon.dockerOk(['pause', 'db.1']);
      const cli = spawn(process.execPath, [
        'dist/ruche.mjs',
        'exec',
        '--host',
        `unix://${daemon.socket}`,
        'db.1',
        'echo',
        'ran',
      ]);
      onTestFinished(() => void cli.kill());
      cli.stdin.end();
      const [output, exit] = [text(cli.stdout), once(cli, 'close')];
      expect(String(await once(cli.stderr, 'data'))).toContain('Waiting for db.1, which is paused');
      await daemon.dockerOk(['unpause', 'db.1']);
      expect([await output, await exit]).toEqual(['ran\n', [0, null]]);
    },
  );
});
