/*
 * The functions that forward to libcurl. See libcurl.h.
 */
#include "base/libcurl.h"

#include <dlfcn.h>
#include <errno.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdbool.h>

/* Some of libcurl's calls of its own functions would otherwise be bound to these. */
#pragma GCC visibility push(hidden)
#include <curl/curl.h>
#pragma GCC visibility pop
#undef curl_easy_getinfo
#undef curl_easy_setopt

#define LIBCURL_NAME "libcurl.so.4"

/* clang-format off */
#define LIBCURL_FUNCTIONS(X) \
	X(easy_cleanup) X(easy_escape) X(easy_getinfo) X(easy_header) X(easy_init) X(easy_perform) \
	X(easy_reset) X(easy_setopt) X(easy_strerror) X(free) X(getdate) X(global_init) \
	X(slist_append) X(slist_free_all) X(url) X(url_cleanup) X(url_get) X(url_set)
/* clang-format on */

static struct {
#define LIBCURL_MEMBER(name) __typeof__(curl_##name) *(name);
	LIBCURL_FUNCTIONS(LIBCURL_MEMBER)
#undef LIBCURL_MEMBER
} lib;
static atomic_bool loaded; /* `lib` is complete and does not change any more */

/* The library is never unloaded, because its resolver threads may outlive their transfers. */
static int libcurl_open(struct err *e)
{
	void *handle = dlopen(LIBCURL_NAME, RTLD_NOW | RTLD_LOCAL);
	bool complete = handle != NULL;

#define LIBCURL_FIND(name) \
	complete = complete && (*(void **)&lib.name = dlsym(handle, "curl_" #name));
	LIBCURL_FUNCTIONS(LIBCURL_FIND)
#undef LIBCURL_FIND
	if (!complete) {
		(void)err_set(e, -ELIBACC,
			      "cannot load libcurl: %.300s; install the package with " LIBCURL_NAME
			      ", or restart shoald if libraries were upgraded since it started",
			      dlerror());
		if (handle)
			(void)dlclose(handle);
		return -ELIBACC;
	}
	if (lib.global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK)
		return err_set(e, -ELIBACC, "cannot initialize libcurl");
	loaded = true;
	return 0;
}

int libcurl_load(struct err *e)
{
	static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
	int rc;

	if (loaded)
		return 0;
	(void)pthread_mutex_lock(&lock);
	rc = loaded ? 0 : libcurl_open(e);
	(void)pthread_mutex_unlock(&lock);
	return rc;
}

/* ---- Functions that need no handle ---- */

CURL *curl_easy_init(void)
{
	return libcurl_load(NULL) == 0 ? lib.easy_init() : NULL;
}

CURLU *curl_url(void)
{
	return libcurl_load(NULL) == 0 ? lib.url() : NULL;
}

struct curl_slist *curl_slist_append(struct curl_slist *list, const char *data)
{
	return libcurl_load(NULL) == 0 ? lib.slist_append(list, data) : NULL;
}

char *curl_easy_escape(CURL *handle, const char *string, int length)
{
	return libcurl_load(NULL) == 0 ? lib.easy_escape(handle, string, length) : NULL;
}

time_t curl_getdate(const char *p, const time_t *unused)
{
	return libcurl_load(NULL) == 0 ? lib.getdate(p, unused) : -1;
}

const char *curl_easy_strerror(CURLcode code)
{
	return libcurl_load(NULL) == 0 ? lib.easy_strerror(code) : "libcurl is not loaded";
}

/* ---- Functions that take a handle, which proves that the library is loaded ---- */

/* An option's number says which type its value has. */
CURLcode curl_easy_setopt(CURL *curl, CURLoption option, ...)
{
	va_list value;
	CURLcode rc;

	va_start(value, option);
	if (option < CURLOPTTYPE_OBJECTPOINT)
		rc = lib.easy_setopt(curl, option, (long){va_arg(value, long)});
	else if (option >= CURLOPTTYPE_OFF_T && option < CURLOPTTYPE_BLOB)
		rc = lib.easy_setopt(curl, option, (curl_off_t){va_arg(value, curl_off_t)});
	else
		rc = lib.easy_setopt(curl, option, va_arg(value, void *));
	va_end(value);
	return rc;
}

CURLcode curl_easy_getinfo(CURL *curl, CURLINFO info, ...)
{
	va_list ret;
	CURLcode rc;

	va_start(ret, info);
	rc = lib.easy_getinfo(curl, info, va_arg(ret, void *));
	va_end(ret);
	return rc;
}

CURLcode curl_easy_perform(CURL *curl)
{
	return lib.easy_perform(curl);
}

CURLHcode curl_easy_header(CURL *easy, const char *name, size_t index, unsigned origin, int request,
			   struct curl_header **hout)
{
	return lib.easy_header(easy, name, index, origin, request, hout);
}

void curl_easy_reset(CURL *curl)
{
	lib.easy_reset(curl);
}

CURLUcode curl_url_set(CURLU *handle, CURLUPart what, const char *part, unsigned flags)
{
	return lib.url_set(handle, what, part, flags);
}

/* libcurl 8 added the `const`. */
#if LIBCURL_VERSION_MAJOR >= 8
CURLUcode curl_url_get(const CURLU *handle, CURLUPart what, char **part, unsigned flags)
#else
CURLUcode curl_url_get(CURLU *handle, CURLUPart what, char **part, unsigned flags)
#endif
{
	return lib.url_get(handle, what, part, flags);
}

/* ---- Functions that free, and accept NULL ---- */

void curl_easy_cleanup(CURL *curl)
{
	if (curl)
		lib.easy_cleanup(curl);
}

void curl_url_cleanup(CURLU *handle)
{
	if (handle)
		lib.url_cleanup(handle);
}

void curl_slist_free_all(struct curl_slist *list)
{
	if (list)
		lib.slist_free_all(list);
}

void curl_free(void *p)
{
	if (p)
		lib.free(p);
}
