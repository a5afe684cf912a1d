import { Duplex } from 'node:stream';
import { apiError } from '../../errors.ts';
import type { ApiResponse } from '../../http/response.ts';

/** The gRPC status FAILED_PRECONDITION. Clients treat UNIMPLEMENTED as an old server, and they retry UNAVAILABLE. */
const GRPC_STATUS = '9';

/**
 * Accepts a BuildKit connection and fails each call with instructions. If the upgrade itself failed, buildx would hide
 * the message and try to run BuildKit in a container, whose images would not reach the image store.
 */
export async function refuseBuildKitCalls(): Promise<ApiResponse> {
  const { performServerHandshake } = process.getBuiltinModule('node:http2');
  const headers = {
    'content-type': 'application/grpc',
    'grpc-status': GRPC_STATUS,
    'grpc-message': encodeURIComponent(apiError('buildkit-unsupported').message),
  };
  return {
    kind: 'upgrade',
    status: 101,
    statusText: 'Switching Protocols',
    headers: { Connection: 'Upgrade', Upgrade: 'h2c' },
    takeOver: (socket, head) =>
      new Promise((resolve) => {
        if (socket.destroyed) return resolve();
        socket.once('close', resolve).once('end', () => socket.destroy());
        socket.unshift(head);
        // The wrapper keeps the HTTP/2 session from taking the socket's handle away from the HTTP server.
        // The types of Node.js 26 lack this documented pair of streams.
        const wrapper = Duplex.from({ readable: socket, writable: socket } as never).on('error', () =>
          socket.destroy(),
        );
        performServerHandshake(wrapper)
          .on('error', () => socket.destroy())
          .on('stream', (stream) => {
            stream.on('error', () => stream.destroy());
            if (!stream.destroyed && !stream.closed) stream.resume().respond(headers, { endStream: true });
          });
      }),
  };
}
