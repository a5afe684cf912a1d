/** What one look at the machine gave. `mend` is a command or a step, present when something is to be done. */
export interface Finding {
  readonly name: string;
  readonly state: 'ok' | 'note' | 'missing';
  readonly detail: string;
  readonly mend?: string;
}
