import { engineError } from '../../errors.ts';
import type { EngineEndpoint, EngineSubnet, NetworkDriver } from './driver.ts';
import { NETWORK_OPTION } from './driver.ts';

/** The fields of libnetwork's remote network driver and IPAM requests that Ruche reads. */
interface DriverRequest {
  readonly Pool?: string;
  readonly PoolID?: string;
  readonly Address?: string;
  readonly Options?: Readonly<Record<string, unknown>> | null;
  readonly EndpointID?: string;
  readonly SandboxKey?: string;
  readonly Interface?: { readonly Address?: string; readonly AddressIPv6?: string; readonly MacAddress?: string };
}

type DriverResponse = Readonly<Record<string, unknown>>;

const GATEWAY = 'com.docker.network.gateway';

/** libnetwork's route types: through a next hop, or directly connected. */
const ROUTE_VIA = 0;
const ROUTE_ON_LINK = 1;

/** Implements libnetwork's remote driver protocol for a `NetworkDriver`. An engine can resend all of its state. */
export class DriverProtocol {
  #activeDriver: NetworkDriver | undefined;
  /** Endpoints by ID. The engine sends the addresses with `CreateEndpoint` but not with `Join`. */
  readonly #endpoints = new Map<string, EngineEndpoint>();

  /** Sets the driver. The requests that an engine sends at startup need no driver and succeed before this call. */
  serve(driver: NetworkDriver): void {
    this.#activeDriver = driver;
  }

  get #driver(): NetworkDriver {
    if (this.#activeDriver === undefined) throw engineError('network-driver-starting');
    return this.#activeDriver;
  }

  /** Handles the request for `path`. The engine passes the message of a rejection on to its client. */
  async handle(path: string, request: DriverRequest): Promise<DriverResponse> {
    const { Address = '', EndpointID = '' } = request;
    switch (path) {
      case '/Plugin.Activate':
        return { Implements: ['NetworkDriver', 'IpamDriver'] };
      case '/NetworkDriver.GetCapabilities':
        return { Scope: 'local', ConnectivityScope: 'global' };
      case '/IpamDriver.GetDefaultAddressSpaces':
        return { LocalDefaultAddressSpace: 'ruche', GlobalDefaultAddressSpace: 'ruche' };
      case '/IpamDriver.RequestPool':
        return requestPool(request);
      case '/IpamDriver.RequestAddress':
        return { Address: await this.#allocateAddress(request) };
      case '/IpamDriver.ReleaseAddress':
        await this.#driver.releaseAddress(parsePoolId(request), Address);
        return {};
      case '/NetworkDriver.CreateEndpoint':
        return this.#createEndpoint(request);
      case '/NetworkDriver.DeleteEndpoint':
        this.#endpoints.delete(EndpointID);
        await this.#driver.disconnect(EndpointID);
        return {};
      case '/NetworkDriver.Join':
        return this.#join(request);
      case '/NetworkDriver.Leave': {
        // The endpoints that an earlier daemon created are unknown.
        const endpoint = this.#endpoints.get(EndpointID);
        if (endpoint !== undefined) this.#driver.leave(endpoint);
        return {};
      }
      default:
        // The remaining requests are no-ops, because the cluster manages the networks themselves.
        return {};
    }
  }

  async #allocateAddress(request: DriverRequest): Promise<string> {
    const { Address = '', Options } = request;
    const subnet = parsePoolId(request);
    // The gateway address is informational and needs no allocation, because the nodes provide the gateways of cluster
    // networks.
    if (Options?.RequestAddressType === GATEWAY) return `${Address}/${subnet.subnet.split('/')[1]}`;
    return this.#driver.allocateAddress(subnet, Address === '' ? undefined : Address);
  }

  #createEndpoint({ EndpointID: id = '', Interface = {} }: DriverRequest): DriverResponse {
    const { Address = '', AddressIPv6 = '', MacAddress = '' } = Interface;
    const addresses = [Address, AddressIPv6].filter((address) => address !== '');
    const derivedMac = this.#driver.macAddress(addresses);
    if (MacAddress !== '' && MacAddress.toLowerCase() !== derivedMac)
      throw engineError('endpoint-mac-address', { expected: derivedMac });
    this.#endpoints.set(id, { id, addresses });
    return MacAddress === '' ? { Interface: { MacAddress: derivedMac } } : {};
  }

  async #join({ EndpointID = '', SandboxKey = '' }: DriverRequest): Promise<DriverResponse> {
    const endpoint = this.#endpoints.get(EndpointID);
    if (endpoint === undefined) throw engineError('endpoint-unknown', { id: EndpointID });
    const { device, gateway, ipv6Gateway, routes, usesEngineGateway } = await this.#driver.connect(
      endpoint,
      SandboxKey,
    );
    return {
      InterfaceName: { SrcName: device, DstPrefix: 'eth' },
      ...(gateway !== undefined && { Gateway: gateway }),
      ...(ipv6Gateway !== undefined && { GatewayIPv6: ipv6Gateway }),
      StaticRoutes: routes.map(({ to, via }) =>
        via === undefined
          ? { Destination: to, RouteType: ROUTE_ON_LINK }
          : { Destination: to, RouteType: ROUTE_VIA, NextHop: via },
      ),
      DisableGatewayService: usesEngineGateway !== true,
    };
  }
}

// The pool ID has the form `<network> <subnet>`. The engine stores it and uses it in later requests.
function requestPool({ Pool = '', Options }: DriverRequest): DriverResponse {
  const network = Options?.[NETWORK_OPTION];
  if (typeof network !== 'string' || Pool === '') throw engineError('engine-network-foreign');
  return { PoolID: `${network} ${Pool}`, Pool };
}

function parsePoolId({ PoolID = '' }: DriverRequest): EngineSubnet {
  const [network = '', subnet = ''] = PoolID.split(' ');
  return { network, subnet };
}
