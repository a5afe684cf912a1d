import type { ConnectionOptions } from '../../../shared/connection.ts';

export interface CopyFlags extends ConnectionOptions {
  readonly index?: number;
  readonly archive?: true;
  readonly followLink?: true;
}
