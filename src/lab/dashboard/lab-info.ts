/** An element of the response to `GET /lab/hosts`. The browser imports this file, so it has no dependencies. */
export interface LabHost {
  readonly Name: string;
  readonly Up: boolean;
}

export interface LabInfo {
  readonly Name: string;
  readonly Hosts: readonly LabHost[];
  /** A description of the current network partition. */
  readonly Partition?: string | undefined;
}
