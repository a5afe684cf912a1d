/** A script that is passed to one program on stdin. It runs in `namespace`, by default the machine's. */
export interface Batch {
  readonly program: 'ip' | 'nft' | 'sh';
  readonly namespace?: string;
  readonly text: string;
}
