import type { MessagePort } from 'node:worker_threads';
import type { Line } from '../../base/index.ts';

/** A line between two threads. */
export function portLine<Out, In>(port: MessagePort): Line<Out, In> {
  return {
    // Each at once: the other thread begins with it while this one goes on.
    post: (message) => port.postMessage(message),
    listen: (receive) => {
      port.on('message', receive);
    },
  };
}
