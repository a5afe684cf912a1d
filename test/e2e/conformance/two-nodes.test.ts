import { expect, test } from 'vitest';
import { checkResponses, cleanVerdict } from '../../conformance/check.ts';
import { daemonDifferences } from '../../conformance/differences-daemon.ts';
import { twoNodesDifferences } from '../../conformance/differences-two-nodes.ts';
import { importBusybox } from '../../support/busybox.ts';
import { Daemon } from '../../support/daemon.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';

test('responses for joining, inspecting and removing a second node match the recording', async () => {
  const network = await NetworkNamespace.create();
  const daemons: Daemon[] = [];
  try {
    for (let at = 0; at < 2; at++) {
      const daemon = await Daemon.start({ engine: 'embedded', network });
      daemons.push(daemon);
      await importBusybox(daemon);
    }
    const [first, second] = daemons;
    if (first === undefined || second === undefined) throw new Error('expected two daemons');
    const twoNodeOptions = { second: { socket: second.socket, address: '127.0.0.2' } };
    expect(
      await checkResponses(
        first.socket,
        ['init', 'two-nodes'],
        [...daemonDifferences, ...twoNodesDifferences],
        twoNodeOptions,
      ),
    ).toEqual(cleanVerdict);
  } finally {
    for (const daemon of daemons.reverse()) await daemon.dispose();
    await network.dispose();
  }
});
