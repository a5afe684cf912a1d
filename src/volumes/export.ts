import { type Clock, formatMs } from '../base/index.ts';
import type { NodeId, VolumeReference } from '../model/index.ts';
import type { View } from '../store/index.ts';
import { failed } from './errors.ts';
import { requireRecordedData } from './recorded-data.ts';
import { canReadWithoutSnapshot, takeSnapshots } from './take-snapshots.ts';
import type { VolumeTransport } from './transport/transport.ts';

/**
 * An export is aborted when its client reads nothing for this long. A laptop that goes to sleep must not keep a
 * database paused.
 */
export const EXPORT_STALL_MS = 60_000;

/** Yields a tar archive of a volume. Its writers are paused meanwhile, unless it has snapshots. The archive is consistent only if the stream ends without an error. */
export async function* exportVolume(
  options: {
    readonly clock: Clock;
    readonly transport: Pick<VolumeTransport, 'check' | 'pause' | 'read' | 'takeSnapshots' | 'readSnapshot'>;
  },
  view: View,
  nodeId: NodeId,
  volume: VolumeReference,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const { clock, transport } = options;
  const request = { nodeId, volumes: [volume], reason: 'automatic' } as const;
  const [snapshot] = await takeSnapshots(options, view, request, signal).catch((error: unknown) => {
    if (canReadWithoutSnapshot(error)) return [];
    throw error;
  });
  if (snapshot !== undefined)
    return yield* transport.readSnapshot(nodeId, { id: snapshot.id, listsProjectFiles: false }, signal);

  await requireRecordedData(options, view, nodeId, [volume.Name], signal);
  // Aborting this resumes the writers.
  const ended = new AbortController();
  const inner = AbortSignal.any([signal, ended.signal]);
  const onStall = () => ended.abort(failed(`no data was transferred for ${formatMs(EXPORT_STALL_MS)}`));
  let cancelTimer = clock.after(EXPORT_STALL_MS, onStall);
  try {
    const resume = await transport.pause(nodeId, [volume], inner);
    for await (const chunk of transport.read(nodeId, volume, inner)) {
      cancelTimer();
      cancelTimer = clock.after(EXPORT_STALL_MS, onStall);
      yield chunk;
    }
    await resume();
  } finally {
    cancelTimer();
    ended.abort(failed('the export has ended'));
  }
}
