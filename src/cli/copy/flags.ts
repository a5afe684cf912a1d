import type { ConnectionOptions } from '../connection.ts';

export interface CopyFlags extends ConnectionOptions {
  readonly index?: number;
  readonly archive?: true;
  readonly followLink?: true;
}
