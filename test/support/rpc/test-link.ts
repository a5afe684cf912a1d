import type { Link, LinkListener } from '../../../src/rpc/transport/link.ts';

/** A link whose other end is controlled by the test. */
export class TestLink implements Link {
  readonly waitingBytes = 0;
  listener: LinkListener | undefined;
  hasEnded = false;
  isDestroyed = false;

  write(): void {
    // Written bytes are discarded.
  }

  end(): void {
    this.hasEnded = true;
  }

  destroy(): void {
    this.isDestroyed = true;
  }

  listen(listener: LinkListener): void {
    this.listener = listener;
  }
}
