// Asks another service whether a request may pass. See docs/design/ingress.md#route-options.
import { canonicalRequestLines } from './canonical-request.ts';
import { respondWithPage } from './error-pages.ts';
import { type Backend, CLOSED_BACKEND } from './plan.ts';

/** Only HAProxy can connect to this socket, so it can trust the header that selects the backend. */
const SOCKET = 'unix@sockets/auth';
const BACKEND_HEADER = 'ruche-auth-backend';

const TIMEOUT_SECONDS = 10;
/** A refusal must fit in one buffer together with its headers. */
const MAX_PAGE_BYTES = 24 * 1024;
/** A service can renew its session while it admits a request. oauth2-proxy splits a large session into several cookies. */
const MAX_COOKIES = 4;

/** The starts of the names in which oauth2-proxy, Authelia, Authentik and others identify the user. */
const IDENTITY_PREFIXES = [
  'x-auth-request-',
  'x-authentik-',
  'x-webauth-',
  'remote-',
  'x-forwarded-user',
  'x-forwarded-email',
  'x-forwarded-groups',
  'x-forwarded-preferred-username',
  'x-forwarded-access-token',
];

/**
 * Defines the action `lua.authenticate BACKEND PATH`. It sets `txn.is_admitted` as its last step, or sends the service's refusal to
 * the client. HAProxy continues with the next rule after an error in an action, so that rule must require the variable.
 * If it can do neither, it sets `txn.auth_error` to a field for the access log, with the space that follows it.
 */
export const LUA_AUTHENTICATE = String.raw`
local function set_of(names)
  local set = {}
  for name in names:gmatch('%S+') do set[name] = true end
  return set
end

local transport = set_of('connection keep-alive content-length transfer-encoding te trailer upgrade expect')
local withheld = set_of([[
  accept-encoding range if-range if-match if-none-match if-modified-since if-unmodified-since
  x-forwarded-method x-forwarded-uri x-original-method x-original-url x-original-uri ${BACKEND_HEADER}
]])
local identity_prefixes = set_of('${IDENTITY_PREFIXES.join(' ')}')

local function is_identity(name)
  for prefix in pairs(identity_prefixes) do
    if name:sub(1, #prefix) == prefix then return true end
  end
  return false
end

-- Returns the canonical path as a browser would spell it, with the request's query.
local function canonical_uri(txn)
  local path = txn:get_var('txn.path')
  local ends_with_slash = txn.sf:path():sub(-1) == '/'
  if path ~= '/' and not ends_with_slash then path = path:sub(1, -2) end
  local escaped = path:gsub("[^%w/._~!$&'()*+,=:@-]", function(byte) return ('%%%02X'):format(byte:byte()) end)
  return escaped .. (txn.sf:pathq():match('%?.*') or '')
end

local function format_request(txn, backend, path, uri)
  local method = txn.sf:method()
  assert(uri:find('^/%C*$'), 'the path is invalid')
  local lines = {
    'GET ' .. path .. ' HTTP/1.1',
    '${BACKEND_HEADER}: ' .. backend,
    'x-forwarded-method: ' .. method,
    'x-forwarded-uri: ' .. uri,
    'x-original-method: ' .. method,
    'x-original-url: ' .. txn:get_var('txn.scheme') .. '://' .. txn.sf:req_fhdr('host') .. uri,
  }
  for name, values in pairs(txn.http:req_get_headers()) do
    -- CGI programs treat underscores as hyphens.
    local normalized = name:gsub('%W', '-')
    if not transport[normalized] and not withheld[normalized] then
      -- HAProxy numbers the values from 0.
      for index = 0, #values do table.insert(lines, name .. ': ' .. values[index]) end
    end
  end
  return table.concat(lines, '\r\n') .. '\r\n\r\n'
end

-- The response has passed HAProxy's parser, so it is well-formed, its headers are bounded, and their names are in lowercase.
local function read_head(socket)
  local status = tonumber(assert(socket:receive('*l')):match('^HTTP/%S+ (%d+)'))
  local headers = {}
  while true do
    local line = assert(socket:receive('*l'))
    if line == '' then return status, headers end
    local name, value = line:match('^([^:]+): ?(.*)$')
    headers[name] = headers[name] or {}
    table.insert(headers[name], value)
  end
end

-- Returns an empty text for a body that is too large, or that has neither a length nor chunks.
local function read_page(socket, headers)
  if headers['content-length'] then
    local size = tonumber(headers['content-length'][1])
    if size == 0 or size > ${MAX_PAGE_BYTES} then return '' end
    return assert(socket:receive(size))
  end
  if not headers['transfer-encoding'] then return '' end
  local chunks, total = {}, 0
  while true do
    local size = tonumber((assert(socket:receive('*l'))), 16)
    total = total + size
    if size == 0 then return table.concat(chunks) end
    if total > ${MAX_PAGE_BYTES} then return '' end
    table.insert(chunks, (assert(socket:receive(size))))
    assert(socket:receive('*l'))
  end
end

local function send_check(socket, txn, backend, path, uri)
  socket:settimeout(${TIMEOUT_SECONDS + 1})
  assert(socket:connect('${SOCKET}'))
  assert(socket:send(format_request(txn, backend, path, uri)))
  local status, headers = read_head(socket)
  assert(status >= 200 and status < 500, 'the service has failed')
  return { status = status, headers = headers, body = status >= 300 and read_page(socket, headers) }
end

local function fail(txn, cause)
  txn:set_var('txn.auth_error', 'auth_error=' .. cause .. ' ')
end

local function admit(txn, headers)
  for name, values in pairs(headers) do
    if is_identity(name) then
      txn.http:req_set_header(name, table.concat(values, ','))
      -- HAProxy reports no error if the buffer is full.
      if txn.f:req_fhdr_cnt(name) ~= 1 then return fail(txn, 'headers-too-large') end
    end
  end
  local cookies = headers['set-cookie'] or {}
  if #cookies > ${MAX_COOKIES} then return fail(txn, 'too-many-cookies') end
  for index, cookie in ipairs(cookies) do txn:set_var('txn.auth_cookie' .. index, cookie) end
  txn:set_var('txn.is_admitted', true)
end

-- Returns nothing if the service has failed.
local function check(txn, backend, path, uri)
  local socket = core.tcp()
  -- An uncaught error would add a line to HAProxy's log, which is in memory, for each request.
  local has_response, response = pcall(send_check, socket, txn, backend, path, uri)
  socket:close()
  if has_response then return response end
end

-- Some tasks read '/a%2Fb' or '/a;x/b' as '/a/b', and others do not. The service must admit the request in both meanings.
local function check_both_meanings(txn, backend, path)
  local literal, canonical = txn.sf:pathq(), canonical_uri(txn)
  local response = check(txn, backend, path, literal)
  if not response or response.status >= 300 or canonical == literal then return response end
  local second = check(txn, backend, path, canonical)
  if not second or second.status >= 300 then return second end
  return response
end

core.register_action('authenticate', { 'http-req' }, function(txn, backend, path)
  local response = check_both_meanings(txn, backend, path)
  if not response then return fail(txn, 'service-failed') end
  if response.status < 300 then return admit(txn, response.headers) end
  for name in pairs(transport) do response.headers[name] = nil end
  txn:done(response)
end, 2)
`;

/** The frontend through which the action reaches the tasks, with the balancing, retries and drains of any other request. */
export const authFrontendLines = [
  `bind ${SOCKET} mode 600`,
  `http-request set-var(txn.auth_backend) req.fhdr(${BACKEND_HEADER})`,
  `http-request del-header ${BACKEND_HEADER}`,
  'use_backend %[var(txn.auth_backend)]',
  `default_backend ${CLOSED_BACKEND}`,
];

const IS_AUTH_REQUEST = '{ var(txn.auth_backend) -m found }';

/** Exempts the proxy's own requests from the options of the authentication service's route, which are meant for visitors. */
export const authServiceLines = [
  `http-request set-timeout server ${TIMEOUT_SECONDS}s if ${IS_AUTH_REQUEST}`,
  `http-request allow if ${IS_AUTH_REQUEST}`,
];

/** The dots also match underscores, which CGI programs treat as hyphens. */
const REMOVE_IDENTITY = `http-request del-header '^(${IDENTITY_PREFIXES.join('|').replaceAll('-', '.')})' -m reg`;

export function forwardAuthLines({ route, authBackend, trustsIdentity }: Backend): readonly string[] {
  if (route.ForwardAuth === undefined) return trustsIdentity ? [REMOVE_IDENTITY] : [];
  if (authBackend === undefined)
    return [
      `http-request set-var-fmt(txn.auth_error) 'auth_error=service-unknown '`,
      respondWithPage('auth-unavailable'),
    ];
  const cookies = Array.from({ length: MAX_COOKIES }, (_, index) => `var(txn.auth_cookie${index + 1})`);
  return [
    ...canonicalRequestLines,
    REMOVE_IDENTITY,
    `http-request lua.authenticate ${authBackend} '${route.ForwardAuth.Path}'`,
    `${respondWithPage('auth-unavailable')} unless { var(txn.is_admitted) -m found }`,
    ...cookies.map((cookie) => `http-after-response add-header Set-Cookie %[${cookie}] if { ${cookie} -m found }`),
  ];
}
