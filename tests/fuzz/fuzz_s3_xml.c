/* The answers of an S3 server. The reader leaves the text as it found it. */
#include "archive/s3_xml.h"
#include "tests/fuzz/fuzz.h"

static int on_entry(void *arg, const struct storage_entry *entry)
{
    (void)arg;
    CHECK(entry->name[0] != '\0');
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *xml = calloc(1, size + 1), token[S3_TOKEN_BYTES], code[8];

    CHECK(xml != NULL);
    memcpy(xml, data, size);
    (void)s3_xml_listing(xml, "a/", on_entry, NULL, token);
    CHECK(s3_xml_text(xml, "Code", code, sizeof code) || code[0] == '\0');
    CHECK(memcmp(xml, data, size) == 0);
    free(xml);
    return 0;
}
