# `make help`: a line `##@ TITLE` begins a group, and the text after a target's `##` describes it.
/^##@ / { print gap substr($0, 5); gap = "\n" }
/^[a-z-]+:.* ## / {
    line = sprintf("  %-15s", substr($1, 1, length($1) - 1))
    sub(/.* ## /, "")
    for (k = 1; k <= NF; k++) {
        if (length(line " " $k) > 80) { print line; line = sprintf("%17s", "") }
        line = line " " $k
    }
    print line
}
