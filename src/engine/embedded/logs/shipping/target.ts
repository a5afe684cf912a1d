import type { LogAddress, ShippingLogDriver } from '../../../../model/index.ts';

/** Where and how a container's log is shipped. It is stored in the container's record. */
export interface ShippingSettings {
  readonly driver: ShippingLogDriver;
  readonly address: LogAddress;
  /** The validated log options, including the node's defaults. */
  readonly options: Readonly<Record<string, string>>;
  readonly tag: string;
  /** The labels and environment variables that the options select. */
  readonly attributes: Readonly<Record<string, string>>;
}

/** All that is needed to ship a log, even after its container has been removed. */
export interface ShippingTarget extends ShippingSettings {
  readonly hostname: string;
  readonly id: string;
  readonly name: string;
  readonly imageId: string;
  readonly imageName: string;
  readonly command: string;
  readonly createdAt: string;
}
