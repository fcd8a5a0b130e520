/* Makes Debian's static glibc and OpenSSL work on other distributions. */
#include <nss.h>
#include <openssl/crypto.h>
#include <stddef.h>
#include <unistd.h>

/* glibc contains these services. For any other in /etc/nsswitch.conf, it would
 * load a module that was built for the host's own glibc. */
__attribute__((constructor)) static void use_builtin_name_services(void)
{
    __nss_configure_lookup("hosts", "files dns");
    __nss_configure_lookup("passwd", "files");
    __nss_configure_lookup("group", "files");
    __nss_configure_lookup("services", "files");
}

/* The host's openssl.cnf is written for the host's OpenSSL. It can name options
 * that this one lacks, and providers or engines that crash a static program.
 * The first call decides, so libcurl and libnats cannot load the file later. */
__attribute__((constructor)) static void ignore_host_openssl_settings(void)
{
    (void)OPENSSL_init_crypto(OPENSSL_INIT_NO_LOAD_CONFIG, NULL);
}

/* OpenSSL calls these unless SSL_CERT_FILE or SSL_CERT_DIR is set. */
const char *host_ca_file(void) __asm__("__wrap_X509_get_default_cert_file");
const char *host_ca_directory(void) __asm__("__wrap_X509_get_default_cert_dir");

const char *host_ca_file(void)
{
    static const char *const bundles[] = {
        "/etc/ssl/certs/ca-certificates.crt", /* Debian, Alpine, Arch */
        "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* Fedora, RHEL */
        "/etc/ssl/ca-bundle.pem",                            /* SUSE */
        "/etc/ssl/cert.pem",
    };

    for (size_t i = 0; i < sizeof bundles / sizeof bundles[0]; i++) {
        if (access(bundles[i], R_OK) == 0) {
            return bundles[i];
        }
    }
    return bundles[0];
}

const char *host_ca_directory(void)
{
    return "/etc/ssl/certs";
}
