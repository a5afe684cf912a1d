// The helper process of `dialer.ts`. It exits when its parent does.
import { connect } from 'node:net';
import type { DialRequest, DialResponse } from './dialer.ts';

process.on('message', ({ id, host, port }: DialRequest) => {
  const socket = connect(port, host, () => process.send?.({ id } satisfies DialResponse, socket));
  socket.on('error', ({ message }) => process.send?.({ id, error: message } satisfies DialResponse));
});
process.on('disconnect', () => process.exit());
