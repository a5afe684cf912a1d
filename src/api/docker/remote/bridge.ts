import type { Duplex } from 'node:stream';
import type { Exchange } from '../../http/exchange.ts';
import { FrameAligner, failureFrame, isMultiplexed } from '../../http/raw-stream.ts';
import type { ResponseHeaders, UpgradeResponse } from '../../http/response.ts';
import { endOutput, onDisconnect } from '../engine/hijack.ts';

/**
 * Returns the response that connects the client to `upstream`, with backpressure and half-close in both directions.
 * The client gets all output however slowly it reads. If it disconnects, `upstream` is destroyed even if it is idle.
 *
 * @param describeFailure Makes the error with which a multiplexed stream ends if `upstream` is cut off.
 */
export function bridge(
  exchange: Exchange,
  upstream: Duplex,
  headers: ResponseHeaders = {},
  describeFailure = (cause: Error): Error => cause,
): UpgradeResponse {
  const abort = () => upstream.destroy(new Error('the client disconnected'));
  let isTakenOver = false;
  // Middleware may replace this response.
  exchange.once('close', () => isTakenOver || abort());
  return {
    kind: 'upgrade',
    status: 101,
    statusText: 'UPGRADED',
    headers: { ...headers, Connection: 'Upgrade', Upgrade: exchange.header('upgrade') ?? 'tcp' },
    async takeOver(client, head) {
      isTakenOver = true;
      // If both directions have ended, `upstream` closes by itself once it has delivered the client's last input.
      const stopWatching = onDisconnect(client, () => (client.readableEnded && client.writableFinished) || abort());
      if (head.length > 0) upstream.write(head);
      client.pipe(upstream);
      const frames = isMultiplexed(headers['content-type']) ? new FrameAligner() : undefined;
      const onDrain = () => upstream.resume();
      client.on('drain', onDrain);
      upstream.on('data', (chunk: Buffer) => {
        if (!client.write(frames?.push(chunk) ?? chunk)) upstream.pause();
      });
      const finish = () => {
        if (!client.writable) return;
        const isCutOff = !upstream.readableEnded || frames?.isAtBoundary === false;
        if (frames !== undefined && isCutOff) {
          const cause = upstream.errored ?? new Error('the stream ended early');
          client.write(failureFrame(describeFailure(cause).message, false));
        }
        client.end();
      };
      upstream.once('end', finish).resume();
      if (!upstream.closed) await new Promise((resolve) => upstream.once('close', resolve));
      stopWatching();
      client.off('drain', onDrain);
      finish();
      endOutput(client.unpipe(upstream).resume());
    },
  };
}
