import { once } from 'node:events';
import { type ClientHttp2Session, connect, constants } from 'node:http2';
import { encodePut, PUT_PATH } from './put-message.ts';

/** Puts values as etcd clients do: over gRPC without TLS, with concurrent calls on one connection. */
export class PutClient {
  readonly #session: ClientHttp2Session;

  private constructor(session: ClientHttp2Session) {
    this.#session = session;
  }

  static async connect(port: number): Promise<PutClient> {
    const session = connect(`http://127.0.0.1:${port}`);
    await once(session, 'remoteSettings');
    return new PutClient(session);
  }

  /** Resolves when the server acknowledges the value. Otherwise rejects with the gRPC status. */
  put(key: string, value: Uint8Array): Promise<void> {
    return new Promise((resolve, reject) => {
      const call = this.#session.request({
        [constants.HTTP2_HEADER_METHOD]: 'POST',
        [constants.HTTP2_HEADER_PATH]: PUT_PATH,
        'content-type': 'application/grpc',
        te: 'trailers',
      });
      let status: unknown = 'no status';
      const recordStatus = (headers: Readonly<Record<string, unknown>>): void => {
        if (headers['grpc-status'] !== undefined) status = `${headers['grpc-status']} ${headers['grpc-message'] ?? ''}`;
      };
      // An error response has no body or trailers, so its status is in the headers.
      call.on('response', recordStatus);
      call.on('trailers', recordStatus);
      call.on('error', reject);
      call.on('end', () => (status === '0 ' ? resolve() : reject(new Error(`put failed with gRPC status ${status}`))));
      call.resume();
      call.end(encodePut(key, value));
    });
  }

  close(): void {
    this.#session.destroy();
  }
}
