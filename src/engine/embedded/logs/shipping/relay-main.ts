// The helper process of `DatagramRelays`. Its standard output is a connected, blocking Unix datagram socket.
import { writeSync } from 'node:fs';
import { messageOf } from '../../../../base/index.ts';

process.on('message', (frames: readonly Uint8Array[]) => {
  try {
    for (const frame of frames) writeSync(1, frame);
    process.send?.('sent');
  } catch (cause) {
    writeSync(2, messageOf(cause));
    process.exit(1);
  }
});
