/** What tells networks that nobody made from each other. */
export interface GivenNetwork {
  readonly Name: string;
  readonly Id: string;
  readonly Scope: 'local' | 'swarm';
  readonly Driver: string;
  /** Of the driver of addresses; they give none. */
  readonly ipamDriver: string;
  readonly Options: Readonly<Record<string, string>> | null;
  readonly Labels: Readonly<Record<string, string>>;
}

/** They are there as long as the machine is: no time says more. */
const ALWAYS = '1970-01-01T00:00:00Z';

/** As the Engine API has it. */
export interface ShownNetwork extends Omit<GivenNetwork, 'ipamDriver'> {
  readonly Created: string;
  readonly EnableIPv6: boolean;
  readonly IPAM: { readonly Driver: string; readonly Options: null; readonly Config: readonly object[] };
  readonly Internal: boolean;
  readonly Attachable: boolean;
  readonly Ingress: boolean;
  readonly ConfigFrom: { readonly Network: string };
  readonly ConfigOnly: boolean;
  readonly Containers: object;
}

/** A network that nobody made, in the Engine API's shape. */
export function givenNetwork({ Name, Id, Scope, Driver, ipamDriver, Options, Labels }: GivenNetwork): ShownNetwork {
  return {
    Name,
    Id,
    Created: ALWAYS,
    Scope,
    Driver,
    EnableIPv6: false,
    IPAM: { Driver: ipamDriver, Options: null, Config: [] },
    Internal: false,
    Attachable: false,
    Ingress: false,
    ConfigFrom: { Network: '' },
    ConfigOnly: false,
    Containers: {},
    Options,
    Labels,
  };
}
