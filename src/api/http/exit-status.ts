import { once } from 'node:events';
import type { Exchange } from './exchange.ts';
import type { Middleware } from './pipeline.ts';
import type { ApiResponse } from './response.ts';

/** An attached client whose output has not been handed to the kernel completely. */
interface Attachment {
  /** Identifies the user, and the container as the request names it. */
  readonly key: string;
  readonly delivered: Promise<void>;
}

/**
 * Returns middleware that delays the result of a wait request until the same client's attached output has left this process.
 *
 * An attached stream has no end marker. `docker run` and `docker attach` take a closed connection for the end of the output, and they
 * exit with the status that their wait request has received. If the daemon stops or dies while that request is open, they fail instead.
 *
 * Nothing in the two requests relates them, but their order does. `docker run` and `docker start` attach and then wait for the next exit
 * or the removal. `docker attach` waits without a condition and then attaches. `docker wait` is therefore not delayed by a client that
 * was attached before it.
 */
export function delayExitStatus(): Middleware {
  const attachments = new Set<Attachment>();

  async function attach(exchange: Exchange, next: () => Promise<ApiResponse>): Promise<ApiResponse> {
    const { promise: delivered, resolve } = Promise.withResolvers<void>();
    const attachment = { key: keyOf(exchange), delivered };
    const release = () => {
      attachments.delete(attachment);
      resolve();
    };
    attachments.add(attachment);
    const response = await next();
    if (response.kind !== 'upgrade') {
      release();
      return response;
    }
    return {
      ...response,
      takeOver: (socket, head) => {
        if (socket.destroyed) release();
        else socket.once('finish', release).once('close', release);
        return response.takeOver(socket, head);
      },
    };
  }

  async function wait(exchange: Exchange, next: () => Promise<ApiResponse>): Promise<ApiResponse> {
    const key = keyOf(exchange);
    const current = () => [...attachments].filter((attachment) => attachment.key === key);
    const isForCurrentRun = (exchange.query.get('condition') || 'not-running') === 'not-running';
    const unrelated = new Set(isForCurrentRun ? current() : []);
    const response = await next();
    if (response.kind !== 'stream' || response.status !== 200) return response;
    const { chunks } = response;
    async function* delayedChunks() {
      for await (const chunk of chunks) {
        const related = current().filter((attachment) => !unrelated.has(attachment));
        if (related.length > 0) await waitForDelivery(related, exchange.signal);
        yield chunk;
      }
    }
    return { ...response, chunks: delayedChunks() };
  }

  return (exchange, next) => {
    const { path } = exchange.route;
    if (path === '/containers/{id}/attach' && exchange.isUpgrade) return attach(exchange, next);
    return path === '/containers/{id}/wait' ? wait(exchange, next) : next();
  };
}

const keyOf = (exchange: Exchange): string => `${exchange.identity?.user.ID ?? ''}/${exchange.param('id')}`;

/** A daemon that stops closes the attached connections too, so the signal takes precedence over them. */
async function waitForDelivery(attachments: readonly Attachment[], signal: AbortSignal): Promise<void> {
  signal.throwIfAborted();
  await Promise.race([Promise.all(attachments.map(({ delivered }) => delivered)), once(signal, 'abort')]);
  signal.throwIfAborted();
}
