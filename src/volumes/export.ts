import { type Clock, formatMs } from '../base/index.ts';
import type { NodeId, VolumeReference } from '../model/index.ts';
import type { View } from '../store/index.ts';
import { failed } from './errors.ts';
import { requireRecordedData } from './recorded-data.ts';
import type { VolumeTransport } from './transport/transport.ts';

/** A client that stops reading, such as a laptop that goes to sleep, must not keep a database paused. */
export const EXPORT_STALL_MS = 60_000;

/** Yields a tar archive of a volume, and keeps its writers paused meanwhile. The archive is consistent only if the stream ends without an error. */
export async function* exportVolume(
  options: { readonly clock: Clock; readonly transport: Pick<VolumeTransport, 'check' | 'pause' | 'read'> },
  view: View,
  nodeId: NodeId,
  volume: VolumeReference,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const { clock, transport } = options;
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
