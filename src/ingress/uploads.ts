// If a task resets its connection during an upload, HAProxy 2.6 aborts the request before any rule of `failed-requests.ts` runs,
// and sends no response. Only a filter runs after that, and the backend of a route cannot have one. Uploads therefore pass
// through a backend with a filter, and then through the private frontend. See docs/design/ingress.md#failed-requests.
import { MAX_SMALL_BODY_BYTES, PRIVATE_SOCKET, privateBackendLines } from './compression.ts';
import { IS_GRPC } from './protocols.ts';

export const UPLOAD_BACKEND = 'upload';

/** Lists the backends whose uploads take this way. It can lose an early response, so it omits those that refuse requests themselves. */
export const UPLOAD_LIST = 'uploads.list';

/** Responds with status 502 if a stream is about to end without a response. It must follow `LUA_ACTIONS`, which defines `respond`. */
export const LUA_UPLOAD_FILTER = `
local Upload = { id = 'upload', flags = filter.FLT_CFG_FL_HTX }
Upload.__index = Upload

function Upload:new() return setmetatable({}, Upload) end

-- HAProxy calls this for each direction. It still forwards a response that it has received but not analyzed.
function Upload:end_analyze(txn)
  if self.has_ended then return end
  self.has_ended = true
  if txn:get_var('txn.has_responded') or (txn.f:status() or 0) >= 200 then return end
  respond(txn, '502')
end

core.register_filter('upload', Upload, function(upload) return upload end)
`;

/** The rules of the public frontend, after it has set `txn.route`. A small body is sent in one piece, so it needs no filter. */
export const uploadLines = [
  '.if version_before(2.8)',
  // Over HTTP/2, no header announces a body without a length.
  'acl is_small_body internal.htx.has_eom -m bool',
  `acl is_small_body req.hdr(content-length) -m int le ${MAX_SMALL_BODY_BYTES}`,
  `use_backend ${UPLOAD_BACKEND} if !is_small_body !{ req.hdr(upgrade) -m found } !${IS_GRPC} { var(txn.route) -m str -f ${UPLOAD_LIST} }`,
  '.endif',
];

export const uploadBackendLines = [
  // With version 3.0, a stream can hang after this filter has responded to a client that has left.
  '.if version_before(2.8)',
  'filter lua.upload',
  '.endif',
  'http-after-response set-var(txn.has_responded) bool(true)',
  ...privateBackendLines,
  `server route ${PRIVATE_SOCKET}`,
];
