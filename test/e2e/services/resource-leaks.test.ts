import { expect, test } from 'vitest';
import { until } from '../../support/command.ts';
import { type EngineKind, makeBed } from '../../support/engines.ts';
import { traces, untilNoTrace } from '../../support/leftovers.ts';
import { startService } from '../../support/services.ts';

test.each<EngineKind>([
  'embedded',
  'docker',
])('after use nothing is left of a daemon on the %s engine', async (engine) => {
  const bed = await makeBed(engine);
  const { daemon } = bed;
  const marks = [daemon.directory];
  try {
    await daemon.initSwarm();
    await startService(daemon, 'web', { replicas: 3, flags: ['--mount', 'type=volume,source=kept,target=/data'] });
    const ids = (await daemon.dockerOk(['ps', '-q', '--no-trunc'])).split('\n');
    // Network namespaces are named by task.
    const tasks = (await daemon.dockerOk(['service', 'ps', '-q', '--no-trunc', 'web'])).split('\n');
    marks.push(...ids, ...tasks);
    for (const id of ids) await daemon.dockerOk(['exec', id, 'true']);
    expect(traces(marks).processes.length).toBeGreaterThan(0);
    // Once by a daemon that died in between: what it had begun is found and ended by the next one.
    await daemon.kill();
    await daemon.launch();
    await until('it is back', async () => (await daemon.get('/services')).status === 200);
  } finally {
    await bed.dispose();
  }
  await untilNoTrace(marks);
});
