/** The fields that differ between synthetic networks, which the API reports but no store or engine object backs. */
export interface SyntheticNetworkOptions {
  readonly Name: string;
  readonly Id: string;
  readonly Scope: 'local' | 'swarm';
  readonly Driver: string;
  /** Name of the IPAM driver. */
  readonly ipamDriver: string;
  readonly Options: Readonly<Record<string, string>> | null;
  readonly Labels: Readonly<Record<string, string>>;
}

/** Synthetic networks have no meaningful creation time. */
const UNIX_EPOCH = '1970-01-01T00:00:00Z';

/** A network in the Engine API format. */
export interface ApiNetwork extends Omit<SyntheticNetworkOptions, 'ipamDriver'> {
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

/** Builds the Engine API representation of a synthetic network. */
export function syntheticNetwork(options: SyntheticNetworkOptions): ApiNetwork {
  const { Name, Id, Scope, Driver, ipamDriver, Options, Labels } = options;
  return {
    Name,
    Id,
    Created: UNIX_EPOCH,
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
