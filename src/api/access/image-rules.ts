/** The rules for uploaded images and for registry logins. Both belong either to one stack or to the whole cluster. */

import { formatList } from '../../base/index.ts';
import { admitPreview, findUpload, lastPinOfTag, stackOf } from '../../control/index.ts';
import {
  advise,
  type ImagePin,
  type ImageUpload,
  imageReferenceOf,
  isUploadPin,
  nameOf,
  type Permissions,
  pinDigest,
  quoteCommand,
  type Service,
  type ServiceSpec,
} from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { denied, invalid } from '../http/errors.ts';
import { missingPrivileges } from './privileges.ts';
import { readRequest, requestedStack } from './requests.ts';
import type { Guard, RuleContext } from './rule-context.ts';
import { requireOperator } from './write-rules.ts';

function requireStack({ permissions }: RuleContext, stack: string): undefined {
  if (!permissions.operates(stack)) throw denied(`you are not an operator of stack ${stack}`);
}

/** A build that names a stack can read and write that stack's build cache. */
export function checkBuildStack(context: RuleContext): undefined {
  const stack = context.exchange.query.get('stack');
  if (stack) requireStack(context, stack);
}

function checkImageScope(context: RuleContext, stack: string | undefined): undefined {
  if (stack !== undefined) return requireStack(context, stack);
  if (!context.permissions.allows('images'))
    throw denied('an image for all stacks requires the admin role or the privilege images; name a stack with --stack');
}

function checkLoginScope(context: RuleContext, stack: string | undefined): undefined {
  if (stack !== undefined) return requireStack(context, stack);
  if (!context.permissions.isAdmin)
    throw denied('a registry login for all stacks requires the admin role; name a stack with --stack');
}

/** A grant covers any number of preview names, so only those that could be deployed may own uploads and logins. */
function checkPreviewName({ view }: RuleContext, stack: string | undefined): undefined {
  if (stack !== undefined) admitPreview(view(), stack);
}

export const uploadImage: Guard = async (context) => {
  requireOperator(context);
  const { Stack } = await readRequest(context.exchange, 'POST /images');
  checkImageScope(context, Stack);
  return checkPreviewName(context, Stack);
};

export const changeUpload: Guard = (context) => {
  requireOperator(context);
  return checkImageScope(context, requestedStack(context.exchange.query));
};

export const loginToRegistry: Guard = async (context) => {
  requireOperator(context);
  const { Stack, Helper } = await readRequest(context.exchange, 'POST /registries');
  // A helper runs as root, and it returns the managers' own credentials.
  if (Helper !== undefined && !context.permissions.isAdmin) throw denied('a credential helper requires the admin role');
  checkLoginScope(context, Stack);
  return checkPreviewName(context, Stack);
};

export const logoutFromRegistry: Guard = (context) => {
  requireOperator(context);
  return checkLoginScope(context, requestedStack(context.exchange.query));
};

/**
 * Returns why a service must not run an uploaded image, if there is a reason.
 *
 * An administrator may deploy a privileged service into an operator's stack. If the operator could supply its image by
 * uploading that name, before or after the deployment, the operator would gain those privileges.
 */
export function uploadRejection(view: View, upload: ImageUpload, spec: ServiceSpec): string | undefined {
  const { Uploader } = upload.Internal;
  if (Uploader === undefined) return undefined;
  const missing = missingPrivileges(view, spec, Uploader.Grants);
  if (missing.size === 0) return undefined;
  const stack = stackOf({ Spec: spec });
  const { Name } = upload.Spec;
  const removal = quoteCommand({ Kind: 'remove-image', Image: Name, ...(stack !== undefined && { Stack: stack }) });
  const advice = `upload it as a user who has them, or run ${removal}`;
  return `${Uploader.Name} uploaded the image ${Name}, but lacked privileges that the service requires (${formatList([...missing])}): ${advice}`;
}

/**
 * Rejects an update that adds privileges to a service that runs an upload, unless the upload's user had them too.
 *
 * `uploadRejection` applies only when a tag is resolved. Most updates keep the pin, and a resolution that fails falls
 * back to it.
 *
 * @param next.pin The pin that the update sets, if the caller has resolved the tag for the new spec.
 * @param next.resolvesTag Whether the tag is going to be resolved again.
 */
export function checkKeptUpload(
  view: View,
  service: Service,
  spec: ServiceSpec,
  next: { readonly pin?: ImagePin | undefined; readonly resolvesTag?: boolean },
): void {
  const reference = imageReferenceOf(spec);
  const pin = lastPinOfTag(service, reference);
  if (!isUploadPin(pin) || reference.includes('@')) return;
  if (next.pin !== undefined && pinDigest(next.pin) !== pinDigest(pin)) return;
  const added = missingPrivileges(view, spec, []).difference(missingPrivileges(view, service.Spec, []));
  if (added.size === 0) return;

  const isPinned = ({ Spec }: ImageUpload) =>
    pin.Images.every(({ ID }) => Spec.Images.some((image) => image.ID === ID));
  const upload = findUpload(view, stackOf({ Spec: spec }), reference);
  const rejection = upload && uploadRejection(view, upload, spec);
  if (upload !== undefined && rejection === undefined && (next.resolvesTag || isPinned(upload))) return;
  const reason = rejection ?? `it runs an earlier upload of ${reference}, whose user may have lacked them`;
  throw invalid(
    advise`cannot add privileges (${formatList([...added])}) to service ${spec.Name}, because ${reason}; run "${{ Kind: 'resolve-image', Service: nameOf('service', service) }}" before you repeat this update`,
  );
}

/** Describes the services that do not get their stack's upload because of `uploadRejection`, for `ruche status`. */
export function ignoredUploads(view: View, permissions?: Permissions): Array<{ Message: string; Stack: string }> {
  if (view.count('imageUpload') === 0) return [];
  return [...view.list('service')].flatMap(({ Spec }) => {
    const Stack = stackOf({ Spec });
    if (Stack === undefined || permissions?.views(Stack) === false) return [];
    const upload = findUpload(view, Stack, imageReferenceOf(Spec));
    const reason = upload && uploadRejection(view, upload, Spec);
    return reason === undefined ? [] : { Message: `service ${Spec.Name} ignores an upload: ${reason}`, Stack };
  });
}
